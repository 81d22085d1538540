package openapitest

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/getkin/kin-openapi/openapi3"
	"github.com/getkin/kin-openapi/openapi3filter"
	"github.com/getkin/kin-openapi/routers"
	"github.com/getkin/kin-openapi/routers/gorillamux"
)

const token = "a-token-for-the-generated-client"

// validator sends requests, and fails the test unless they and their responses match the description.
type validator struct {
	t      *testing.T
	router routers.Router
	// unused holds the operations that have not succeeded yet.
	unused map[string]bool
}

func newValidator(t *testing.T, urls ...string) *validator {
	doc, err := openapi3.NewLoader().LoadFromFile("../openapi.yaml")
	if err == nil {
		err = doc.Validate(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
	v := &validator{t: t, unused: map[string]bool{}}
	for _, path := range doc.Paths.Map() {
		for _, operation := range path.Operations() {
			v.unused[operation.OperationID] = true
		}
	}
	for _, schema := range doc.Components.Schemas { // the file allows later fields, but must list today's
		if len(schema.Value.Properties) > 0 {
			schema.Value.AdditionalProperties.Has = new(false)
		}
	}
	doc.Servers = nil
	for _, url := range urls {
		doc.AddServer(&openapi3.Server{URL: url})
	}
	v.router, err = gorillamux.NewRouter(doc)
	if err != nil {
		t.Fatal(err)
	}
	openapi3filter.RegisterBodyDecoder("application/vnd.seaworthy.batch", openapi3filter.FileBodyDecoder)
	openapi3filter.RegisterBodyDecoder("text/html", openapi3filter.FileBodyDecoder)
	openapi3filter.RegisterBodyDecoder("text/event-stream", openapi3filter.FileBodyDecoder)
	return v
}

// Do implements HttpRequestDoer.
func (v *validator) Do(q *http.Request) (*http.Response, error) {
	q.Header.Set("Authorization", "Bearer "+token)
	route, params, err := v.router.FindRoute(q)
	if err != nil {
		return nil, err
	}
	options := &openapi3filter.Options{IncludeResponseStatus: true, AuthenticationFunc: openapi3filter.NoopAuthenticationFunc}
	request := &openapi3filter.RequestValidationInput{Request: q, PathParams: params, Route: route, Options: options}
	if err := openapi3filter.ValidateRequest(q.Context(), request); err != nil {
		v.t.Errorf("%s: %v", route.Operation.OperationID, err)
	}
	r, err := http.DefaultClient.Do(q)
	if err != nil {
		return nil, err
	}
	defer r.Body.Close()
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}
	response := &openapi3filter.ResponseValidationInput{RequestValidationInput: request, Status: r.StatusCode,
		Header: r.Header, Options: options}
	if err := openapi3filter.ValidateResponse(q.Context(), response.SetBodyBytes(body)); err != nil {
		v.t.Errorf("%s: %v", route.Operation.OperationID, err)
	}
	if r.StatusCode == http.StatusOK {
		delete(v.unused, route.Operation.OperationID)
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	return r, nil
}

// buildKvd builds kvd from this checkout, and returns its path.
func buildKvd(t *testing.T) string {
	kvd := filepath.Join(t.TempDir(), "kvd")
	if out, err := exec.Command("go", "build", "-C", "../..", "-o", kvd, "./cmd/kvd").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return kvd
}

// startCluster starts n replicas, and returns their URLs in the order of their IDs once all are ready.
func startCluster(t *testing.T, kvd string, n int) (urls []string) {
	tokenFile := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(tokenFile, []byte(token), 0o600); err != nil {
		t.Fatal(err)
	}
	at, args := freeAddresses(t, 2*n), []string{"start", "--token-file", tokenFile}
	for i := range n {
		args = append(args, "--member", fmt.Sprintf("%d=%s,%s", i+1, at[2*i], at[2*i+1]))
		urls = append(urls, "http://"+at[2*i+1])
	}
	for i := range n {
		cmd := exec.CommandContext(t.Context(), kvd, append(args, "--id", strconv.Itoa(i+1), "--dir", t.TempDir())...)
		cmd.Stderr = t.Output()
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = cmd.Wait() }) // it reports the kill
	}
	for _, url := range urls {
		eventually(t, "kvd does not become ready", func() bool {
			r, err := http.Get(url + "/readyz")
			return err == nil && r.Body.Close() == nil && r.StatusCode == http.StatusOK
		})
	}
	return urls
}

func eventually(t *testing.T, failure string, done func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !done(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal(failure)
		}
	}
}

func freeAddresses(t *testing.T, n int) (addresses []string) {
	for range n {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		addresses = append(addresses, l.Addr().String())
	}
	return addresses
}
