// Package bearer lets HTTP requests succeed while a cluster rotates its token, and decides where a token is safe to send.
package bearer

import (
	"bytes"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/seaworthy-raft/seaworthy/internal/host/address"
)

// Exposes reports whether a request to u would carry its token to another machine in clear text. That holds only for a
// transport without a Proxy, which connects to the host in u.
func Exposes(u *url.URL) bool {
	at := net.JoinHostPort(u.Hostname(), u.Port())
	local := address.IsLoopback(at) || address.IsWildcard(at) // dialing a wildcard reaches this machine
	return u.Scheme != "https" && !local
}

// attemptsMax bounds the attempts of one request, even if the tokens never stop changing.
const attemptsMax = 16

// refusalBytesMax is more than a replica's refusal takes.
const refusalBytesMax = 4 << 10

// Transport repeats a request with another token if the server has refused its own. That is always safe, because a
// request that is refused for its token has had no effect.
type Transport struct {
	*http.Transport
	// Tokens returns the current tokens, in order of preference. It may be nil.
	Tokens func() []string
}

// Authorize adds the preferred token to q, if there is one. It is not part of RoundTrip, so that http.Client can remove
// the header when it follows a redirect to another host.
func (t *Transport) Authorize(q *http.Request) {
	if token, ok := t.next(nil); ok {
		q.Header.Set("Authorization", token)
	}
}

// RoundTrip implements http.RoundTripper.
func (t *Transport) RoundTrip(q *http.Request) (*http.Response, error) {
	var refused []string
	var forbidden *http.Response // says more than a later 401 does
	for {
		r, err := t.Transport.RoundTrip(q)
		switch {
		case err != nil:
			return r, err
		case r.StatusCode == http.StatusForbidden && needsOtherToken(r):
			forbidden = r
		case r.StatusCode != http.StatusUnauthorized:
			return r, nil
		}
		refused = append(refused, q.Header.Get("Authorization"))
		token, ok := t.next(refused)
		if !ok || refused[0] == "" || len(refused) == attemptsMax || (q.Body != nil && q.GetBody == nil) {
			if forbidden != nil && forbidden != r {
				_ = r.Body.Close()
				return forbidden, nil
			}
			return r, nil
		}
		if r != forbidden {
			_, _ = io.CopyN(io.Discard, r.Body, refusalBytesMax) // keeps the connection usable
			_ = r.Body.Close()
		}
		q = q.Clone(q.Context())
		q.Header.Set("Authorization", token)
		if q.Body != nil {
			q.Body, err = q.GetBody()
			if err != nil {
				return nil, err
			}
		}
	}
}

// needsOtherToken reports whether r is a replica's refusal of a token that is not an admin token. A replica without client
// tokens answers an unknown one like that too. The body of r can still be read afterwards, and if the result is true, it
// need not be closed.
func needsOtherToken(r *http.Response) bool {
	head, err := io.ReadAll(io.LimitReader(r.Body, refusalBytesMax))
	var refusal struct{ Code, Applied string }
	if err != nil || json.Unmarshal(head, &refusal) != nil || refusal.Code != "forbidden" || refusal.Applied != "no" {
		r.Body = struct {
			io.Reader
			io.Closer
		}{io.MultiReader(bytes.NewReader(head), r.Body), r.Body}
		return false
	}

	_ = r.Body.Close()
	r.Body = io.NopCloser(bytes.NewReader(head))
	return true
}

// next returns the header value of the first current token that has not been refused.
func (t *Transport) next(refused []string) (string, bool) {
	if t.Tokens != nil {
		for _, token := range t.Tokens() {
			token = sendable(token)
			if value := "Bearer " + token; token != "" && !slices.Contains(refused, value) {
				return value, true
			}
		}
	}
	return "", false
}

// sendable returns a token as a header can hold it. Replicas ignore the white space around their tokens too. No replica
// has a token with a control character, so such a token is escaped to be refused: net/http would fail without sending
// it, which looks like a network error and would be retried.
func sendable(token string) string {
	token = strings.TrimSpace(strings.TrimPrefix(token, "\ufeff"))
	if strings.ContainsFunc(token, func(r rune) bool { return (r < ' ' && r != '\t') || r == 0x7f }) {
		return strconv.Quote(token)
	}
	return token
}
