package client

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptrace"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

// answer is what a replica has answered.
type answer struct {
	body   []byte
	index  uint64
	leader string // to which the request was passed on
	lives  time.Duration
	// doubt: an attempt without an answer may have taken effect.
	doubt bool
}

// call makes a request until there is an answer, first at the replica from of a round. Once one may have taken effect, it is repeated
// only if that does no harm.
func (c *Client) call(ctx context.Context, from int, method, path string, body []byte, harmless bool) (a answer, err error) {
	doubt := false
	try := tryMin
	if !harmless {
		try = tryMax // there is no second one
	}
	for pause := pauseMin; ; pause = min(2*pause, pauseMax) {
		round := c.round()
		var foreign error
		home := false // a replica of the client's own cluster has answered
		for i := range round {
			at := round[(i+from)%len(round)]
			if err != nil && ctx.Err() != nil {
				return answer{doubt: doubt}, fmt.Errorf("client: no answer (%w); the last attempt: %w", ctx.Err(), err)
			}
			begin := time.Now()
			a, err = c.once(ctx, try, at, method, path, body)
			if time.Since(begin) > try*8/10 {
				try = min(2*try, tryMax)
			}
			doubt = doubt || a.doubt
			a.doubt = doubt
			refused, _ := errors.AsType[*Error](err)
			switch {
			case err == nil:
				c.prefer(at, a.leader)
				return a, nil
			case refused != nil && !refused.passing(), doubt && !harmless:
				return a, err
			case refused != nil:
				home = true
			case errors.Is(err, ErrOtherCluster):
				foreign = err
				fallthrough
			default:
				c.avoid(at)
			}
		}
		if foreign != nil && !home {
			return a, foreign
		}
		wait(ctx, pause/2+rand.N(pause/2))
	}
}

// avoidTime is how long an address that gave no answer is not preferred for being the leader's.
const avoidTime = 30 * time.Second

func (c *Client) avoid(at string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.failed[at] = time.Now()
}

// prefer notes where the next request goes: to the address that has answered or, to save a hop, to the leader. An
// advertised address that the client was not given may be unreachable from here, or lead elsewhere.
func (c *Client) prefer(answered, leader string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.current = answered
	if slices.Contains(c.addresses, leader) && time.Since(c.failed[leader]) > avoidTime {
		c.current = leader
	}
}

// round returns all addresses, the one first where it went well last time.
func (c *Client) round() []string {
	c.mu.Lock()
	first := c.current
	c.mu.Unlock()
	list := []string{first}
	for _, a := range c.addresses {
		if a != first {
			list = append(list, a)
		}
	}
	return list
}

// keepMethod follows only redirects that repeat the request. Others turn a write into a GET, whose success would be
// taken for the write's.
func keepMethod(q *http.Request, via []*http.Request) error {
	if q.Method != via[0].Method || len(via) >= 10 {
		return http.ErrUseLastResponse
	}
	return nil
}

func wait(ctx context.Context, d time.Duration) {
	alarm := time.NewTimer(d)
	defer alarm.Stop()
	select {
	case <-ctx.Done():
	case <-alarm.C:
	}
}

func (c *Client) request(ctx context.Context, at, method, path string, body []byte) (*http.Request, error) {
	q, err := http.NewRequestWithContext(ctx, method, c.scheme+at+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	if c.authorization != "" {
		q.Header.Set("Authorization", c.authorization)
	}
	c.pin.set(q.Header)
	return q, nil
}

// once makes a request at one address, for so long at most.
func (c *Client) once(ctx context.Context, try time.Duration, at, method, path string, body []byte) (a answer, err error) {
	ctx, cancel := context.WithTimeout(ctx, try)
	defer cancel()
	var connected atomic.Bool // without a connection nothing was sent
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }})
	q, err := c.request(ctx, at, method, path, body)
	if err != nil {
		return a, err
	}
	if end, ok := ctx.Deadline(); ok { // the replica should say what is wrong before that
		q.Header.Set("Timeout-Ms", strconv.FormatInt(time.Until(end).Milliseconds()*9/10, 10))
	}
	r, err := c.http.Do(q)
	if err != nil {
		return answer{doubt: connected.Load()}, err
	}
	defer r.Body.Close()
	if a.body, err = io.ReadAll(r.Body); err != nil {
		return answer{doubt: true}, err
	}
	if r.StatusCode >= http.StatusMultipleChoices {
		e := refusal(r, a.body)
		a.doubt = e.Applied != "no"
		return a, cmp.Or(c.pin.check(r, e), error(e))
	}
	if err := c.pin.check(r, nil); err != nil { // concurrent first requests have reached two clusters
		return answer{doubt: true}, err
	}
	a.leader = r.Header.Get("Leader")
	a.index, _ = strconv.ParseUint(r.Header.Get("Index"), 10, 64) // not every answer has one
	ms, _ := strconv.ParseInt(r.Header.Get("Ttl-Ms"), 10, 64)
	a.lives = time.Duration(ms) * time.Millisecond
	return a, nil
}

// open sends a request whose response is a stream, and returns that if the request has succeeded.
func (c *Client) open(q *http.Request) (io.ReadCloser, error) {
	r, err := c.http.Do(q)
	if err != nil {
		return nil, err
	}
	if r.StatusCode == http.StatusOK {
		err = c.pin.check(r, nil)
	} else {
		body, _ := io.ReadAll(io.LimitReader(r.Body, 1<<16)) // without one the status has to do
		e := refusal(r, body)
		err = cmp.Or(c.pin.check(r, e), error(e))
	}
	if err != nil {
		_ = r.Body.Close()
		return nil, err
	}
	return r.Body, nil
}

// refusal returns the error that an answer with this body is.
func refusal(r *http.Response, body []byte) *Error {
	e := &Error{}
	if json.Unmarshal(body, e) != nil || e.Code == "" {
		// It is no replica that answers, or one that speaks TLS: the text says so.
		text, _, _ := strings.Cut(string(body[:min(len(body), 200)]), "\n")
		e = &Error{Code: "http", Message: r.Status + ": " + text, Applied: "no"}
		if r.StatusCode >= http.StatusInternalServerError {
			e.Applied = "unknown"
		}
	}
	e.Status = r.StatusCode
	return e
}
