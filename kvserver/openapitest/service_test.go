package openapitest

import (
	"bytes"
	"errors"
	"io"
	"math/big"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/getkin/kin-openapi/openapi3"
	"github.com/getkin/kin-openapi/openapi3filter"
	"github.com/getkin/kin-openapi/routers/gorillamux"

	"github.com/seaworthy-raft/seaworthy/service"
	"github.com/seaworthy-raft/seaworthy/service/servicetest"
)

type parcel struct {
	Weight   uint16            `json:"weight"`
	Count    int64             `json:"count,string"`
	Sent     time.Time         `json:"sent"`
	Value    *big.Int          `json:"value"`
	Label    []byte            `json:"label"`
	Contents []*parcel         `json:"contents"`
	Notes    map[string]string `json:"notes"`
}

type heavyError struct {
	Most int `json:"most"`
}

func (*heavyError) Error() string { return "too heavy" }

// The document of a service is valid, and so are real requests and responses against it.
func TestDocumentOfAService(t *testing.T) {
	s := &service.Service[int]{Name: "post", Errors: map[string]error{"heavy": &heavyError{}, "closed": errors.New("closed")}}
	sent := service.Events[parcel](s, "sent")
	service.Command(s, "send", func(_ *int, e service.Entry, p parcel) (parcel, error) {
		if p.Weight > 9 {
			return p, &heavyError{9}
		}
		sent.Emit(e, p)
		return p, nil
	})
	service.Query(s, "count", func(n *int, _ struct{}) (int, error) { return *n, nil })
	c, addresses := servicetest.Start(t, s)
	if _, err := service.Query[int, struct{}, int](&service.Service[int]{}, "count", nil).Call(t.Context(), c, struct{}{}); err != nil {
		t.Fatal(err) // It has waited for a leader.
	}
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	do := func(method, path, body string) (*http.Request, *http.Response, []byte) {
		q, err := http.NewRequest(method, "http://"+addresses[0]+path, strings.NewReader(body))
		check(err)
		q.Header.Set("Content-Type", "application/json")
		r, err := http.DefaultClient.Do(q)
		check(err)
		defer r.Body.Close()
		text, err := io.ReadAll(r.Body)
		check(err)
		q.Body = io.NopCloser(strings.NewReader(body))
		return q, r, text
	}
	_, _, text := do("GET", "/v1/openapi.json", "")
	doc, err := openapi3.NewLoader().LoadFromData(text)
	check(err)
	check(doc.Validate(t.Context()))
	router, err := gorillamux.NewRouter(doc)
	check(err)
	for _, c := range []struct {
		method, path, body string
		status             int
	}{
		{"POST", "/v1/sessions", "", 200},
		{"POST", "/v1/call/send", `{}`, 200},
		{"POST", "/v1/call/send", `{"count":"7","value":5,"label":"YQ==","contents":[null,{"notes":{"a":"b"}}]}`, 200},
		{"POST", "/v1/call/send", `{"weight":10}`, 422},
		{"POST", "/v1/call/send", `{"weight":-1}`, 400},
		{"POST", "/v1/call/send", `{"contents":[{"count":7}]}`, 400},
		{"POST", "/v1/call/count?consistency=stale", `{}`, 200},
		{"POST", "/v1/call/count?wait=1ms", `{}`, 204},
		{"GET", "/v1/streams/sent?from=1", "", 200},
	} {
		q, r, text := do(c.method, c.path, c.body)
		route, params, err := router.FindRoute(q)
		check(err)
		options := &openapi3filter.Options{IncludeResponseStatus: true, AuthenticationFunc: openapi3filter.NoopAuthenticationFunc}
		request := &openapi3filter.RequestValidationInput{Request: q, PathParams: params, Route: route, Options: options}
		if err := openapi3filter.ValidateRequest(t.Context(), request); r.StatusCode != c.status || (err != nil) != (c.status == 400) {
			t.Errorf("%s %s: status %d, and the validator says: %v", c.path, c.body, r.StatusCode, err)
		}
		if err := openapi3filter.ValidateResponse(t.Context(), &openapi3filter.ResponseValidationInput{RequestValidationInput: request,
			Status: r.StatusCode, Header: r.Header, Body: io.NopCloser(bytes.NewReader(text)), Options: options}); err != nil {
			t.Errorf("%s %s: %s: %v", c.path, c.body, text, err)
		}
	}
}
