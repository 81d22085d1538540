package failover

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// responder answers each request with a status, and with a body that has an error code.
type responder func(*http.Request) (status int, code string)

func (r responder) RoundTrip(q *http.Request) (*http.Response, error) {
	status, code := r(q)
	body := fmt.Sprintf(`{"code":%q,"message":%[1]q,"applied":"no"}`, code)
	return &http.Response{StatusCode: status, Request: q, Body: io.NopCloser(strings.NewReader(body))}, nil
}

// The replicas with an old build refuse the request in every round, while the others have no leader for many rounds.
func TestPollFailsOnlyIfAllReplicasLackTheRequest(t *testing.T) {
	addresses := []string{"a.invalid:1", "b.invalid:1", "c.invalid:1"}
	for status, code := range map[int]string{http.StatusBadRequest: "bad_request", http.StatusNotFound: "not_found"} {
		for old := 1; old <= len(addresses); old++ {
			synctest.Test(t, func(t *testing.T) {
				c, err := New(Config{Addresses: addresses})
				if err != nil {
					t.Fatal(err)
				}
				elected := time.Now().Add(10 * BackoffMax)
				c.HTTP.Transport = responder(func(q *http.Request) (int, string) {
					switch {
					case slices.Contains(addresses[:old], q.URL.Host):
						return status, code
					case time.Now().Before(elected):
						return http.StatusServiceUnavailable, "no_leader"
					}
					return http.StatusOK, ""
				})

				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				_, err = c.Poll(ctx, nil, time.Second, "/", url.Values{}, nil)
				if old < len(addresses) {
					if err != nil {
						t.Errorf("with %d old replicas, Poll returns %v", old, err)
					}
				} else if refused, _ := errors.AsType[*Error](err); refused == nil || refused.Code != code {
					t.Errorf("with only old replicas, Poll returns %v, want %s", err, code)
				}
			})
		}
	}
}
