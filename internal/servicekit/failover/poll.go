package failover

import (
	"context"
	"errors"
	"math/rand/v2"
	"net/http"
	"net/url"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/host/system/ctxtime"
)

// Poll is like Send for a read that a replica may hold before it answers. It adds the parameter wait, which it shortens
// if a near deadline would leave no time to replace a hung replica. During an upgrade only some replicas may understand
// the request, so it reports a 400 or a 404 only if all have refused.
func (c *Client) Poll(ctx context.Context, header http.Header, wait time.Duration, path string, params url.Values,
	body []byte) (Answer, error) {
	timeout := attemptTimeoutMin
	var others overlap
	defer others.abandon()
	for backoff := BackoffMin; ; backoff = min(2*backoff, BackoffMax) {
		var foreign error
		answered, lacking := 0, 0
		for _, at := range c.addressOrder() {
			wait := min(wait, max(c.patience(ctx, wait), silenceMin))
			params.Set("wait", wait.String())
			target, limit := path+"?"+params.Encode(), wait+timeout
			overdue := wait + c.patience(ctx, 2*timeout)/2
			r, ended := others.try(ctx, at, overdue, func(ctx context.Context, at string) result {
				a, err := c.attempt(ctx, limit, at, &request{method: http.MethodPost, path: target, header: header, body: body})
				return result{Answer: a, at: at, err: err}
			})
			if !ended {
				c.avoid(at)
				continue
			}
			a, at, err := r.Answer, r.at, r.err
			switch refused, _ := errors.AsType[*Error](err); {
			case err == nil:
				return a, nil
			case ctx.Err() != nil:
				return Answer{}, ctx.Err()
			case errors.Is(err, ErrOtherCluster):
				foreign = err
			case errors.Is(err, context.DeadlineExceeded):
				timeout = min(2*timeout, attemptTimeoutMax)
			case refused == nil:
			case refused.Code == "not_found" || refused.Code == "bad_request":
				lacking++
				if lacking == len(c.addresses) {
					return a, err
				}
				answered++
				continue
			case !Retryable(refused):
				if refused.Status == http.StatusUnauthorized { // during a rotation, another replica may know the token
					c.avoid(at)
				}
				return a, err
			default:
				answered++
			}
			c.avoid(at)
		}
		if len(others.open) > 0 {
			continue // the next round waits for them
		}
		if foreign != nil && answered == 0 {
			return Answer{}, foreign
		}
		ctxtime.Sleep(ctx, backoff/2+rand.N(backoff/2))
	}
}
