// Package bearer lets HTTP requests succeed while a cluster rotates its token.
package bearer

import (
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
)

// attemptsMax bounds the attempts of one request, even if the tokens never stop changing.
const attemptsMax = 16

// Transport repeats a request with another token if the server has refused its own. That is always safe, because a
// request that is refused with status 401 has had no effect.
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
	for {
		r, err := t.Transport.RoundTrip(q)
		if err != nil || r.StatusCode != http.StatusUnauthorized {
			return r, err
		}
		refused = append(refused, q.Header.Get("Authorization"))
		token, ok := t.next(refused)
		if !ok || refused[0] == "" || len(refused) == attemptsMax || q.Body != nil && q.GetBody == nil {
			return r, nil
		}
		_, _ = io.CopyN(io.Discard, r.Body, 4<<10) // keeps the connection usable
		_ = r.Body.Close()
		q = q.Clone(q.Context())
		q.Header.Set("Authorization", token)
		if q.Body != nil {
			if q.Body, err = q.GetBody(); err != nil {
				return nil, err
			}
		}
	}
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
	if strings.ContainsFunc(token, func(r rune) bool { return r < ' ' && r != '\t' || r == 0x7f }) {
		return strconv.Quote(token)
	}
	return token
}
