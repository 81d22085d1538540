package failover

import (
	"context"
	"slices"
	"time"
)

// patienceMin keeps a call from spinning just before its deadline.
const patienceMin = 10 * time.Millisecond

// patience returns how long a call waits for one replica before it turns to the next: at most limit, and a third of the
// time that the caller has left.
func (c *Client) patience(ctx context.Context, limit time.Duration) time.Duration {
	if end, ok := ctx.Deadline(); ok && len(c.addresses) > 1 {
		return min(limit, max(time.Until(end)/3, patienceMin))
	}
	return limit
}

// result is the end of one attempt.
type result struct {
	Answer
	at   string
	err  error
	took time.Duration
}

// overlap holds the open attempts of an idempotent call whose deadline is near. A hung replica cannot be told from a
// slow one, so the call keeps waiting for the first while it tries the next. The zero value has no attempts.
type overlap struct {
	open    []string // their addresses
	results chan result
	ctx     context.Context
	cancel  context.CancelFunc
}

// try starts an attempt, unless one is open at that address, and returns the next result of any attempt. It reports
// false if there is none within patience.
func (o *overlap) try(ctx context.Context, at string, patience time.Duration,
	attempt func(ctx context.Context, at string) result) (result, bool) {
	if o.results == nil {
		o.results = make(chan result)
		o.ctx, o.cancel = context.WithCancel(ctx)
	}
	if !slices.Contains(o.open, at) {
		o.open = append(o.open, at)
		go func(ctx context.Context, results chan<- result) { results <- attempt(ctx, at) }(o.ctx, o.results)
	}
	timer := time.NewTimer(patience)
	defer timer.Stop()
	select {
	case r := <-o.results:
		o.open = slices.DeleteFunc(o.open, func(at string) bool { return at == r.at })
		return r, true
	case <-timer.C:
		return result{}, false
	}
}

// abandon ends the open attempts, and reports whether one of them may have taken effect.
func (o *overlap) abandon() (uncertain bool) {
	if o.cancel != nil {
		o.cancel()
	}
	for range o.open {
		r := <-o.results
		uncertain = uncertain || r.Uncertain || r.err == nil
	}
	return uncertain
}
