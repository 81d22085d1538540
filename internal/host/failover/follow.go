package failover

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"
)

// IdleTimeout is how long a watch waits for data before it switches replicas. A healthy replica sends a progress
// notification every five seconds, or seven if its peers are slow.
const IdleTimeout = 10 * time.Second

// silenceMin is the least that a near deadline leaves of IdleTimeout.
const silenceMin = 100 * time.Millisecond

// Follow streams the server-sent events of a route, from the log index from on; zero means now. If its replica fails, it
// resumes at another one, without missing or repeating an entry. It adds the position to params.
//
// deliver receives the JSON array of each entry. If it returns an error, the entry is requested from the next replica.
// Follow returns nil once deliver returns false, and otherwise the error of ctx, ErrCompacted, or an *Error that a retry
// cannot fix.
func (c *Client) Follow(ctx context.Context, path string, params url.Values, from uint64,
	deliver func(index uint64, data []byte) (more bool, err error)) error {
	return c.follow(ctx, rand.N(len(c.addresses)), path, params, from, deliver) // spread watches over the replicas
}

// FollowNearby is like Follow, but begins at the replica that answers the client's calls, which is least likely to hang.
func (c *Client) FollowNearby(ctx context.Context, path string, params url.Values, from uint64,
	deliver func(index uint64, data []byte) (more bool, err error)) error {
	return c.follow(ctx, slices.Index(c.addresses, c.addressOrder()[0]), path, params, from, deliver)
}

func (c *Client) follow(ctx context.Context, at int, path string, params url.Values, from uint64,
	deliver func(index uint64, data []byte) (more bool, err error)) error {
	f := follower{client: c, path: path, params: params, from: from, deliver: deliver}
	var compacted, foreign error
	ownAnswered := false // a replica of the client's own cluster has answered in this round
	failed, missing, backoff := 0, 0, BackoffMin
	for ; ; at++ {
		progressed, err := f.stream(ctx, c.addresses[at%len(c.addresses)])
		var refused *Error
		switch {
		case f.stopped:
			return nil
		case ctx.Err() != nil:
			return ctx.Err()
		case progressed:
			compacted, foreign, ownAnswered, failed, missing, backoff = nil, nil, false, 0, 0, BackoffMin
			continue
		case errors.Is(err, ErrCompacted):
			compacted = err // another replica may have a longer history
		case errors.Is(err, ErrOtherCluster):
			foreign = fmt.Errorf("%w%.0w", err, ErrCompacted) // matches both, but "too old" would mislead
		case !errors.As(err, &refused):
		case refused.Code == "not_found" && missing+1 < len(c.addresses): // during an upgrade, only some have the route
			missing, ownAnswered = missing+1, true
		case !Retryable(refused):
			return err
		default:
			ownAnswered = true
		}
		if failed++; failed%len(c.addresses) != 0 {
			continue
		}
		if compacted == nil && !ownAnswered {
			compacted = foreign
		}
		foreign, ownAnswered, missing = nil, false, 0
		if compacted != nil {
			return compacted
		}
		Pause(ctx, backoff/2+rand.N(backoff/2))
		backoff = min(2*backoff, BackoffMax)
	}
}

// follower is the state of one call of Follow. from advances as entries are delivered.
type follower struct {
	client  *Client
	path    string
	params  url.Values
	from    uint64
	deliver func(index uint64, data []byte) (more bool, err error)
	stopped bool
}

// stream delivers the entries from one replica until its stream ends. It reports whether any event has arrived.
func (f *follower) stream(ctx context.Context, at string) (progressed bool, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	// A quiet replica may be hung. A watch with a near deadline cannot wait to find out, and loses nothing by switching.
	silence := func() time.Duration { return max(f.client.patience(ctx, IdleTimeout), silenceMin) }
	idle := time.AfterFunc(silence(), func() {
		if silence() > IdleTimeout/4 {
			f.client.Close() // idle connections may have gone silent too, and each would cost another timeout
		}
		cancel()
	})
	defer idle.Stop()
	if f.from > 0 {
		f.params.Set("from", strconv.FormatUint(f.from, 10))
	}
	q, err := f.client.Request(ctx, at, http.MethodGet, f.path+"?"+f.params.Encode(), nil)
	if err != nil {
		return false, err
	}
	q.Header.Set("Accept", "text/event-stream")
	body, err := f.client.Open(q)
	if err != nil {
		return false, err
	}
	defer body.Close()

	events := newEventReader(body, func() { idle.Reset(silence()) })
	for {
		id, data, err := events.next()
		if err != nil {
			return progressed, err
		}

		idle.Stop() // the caller may be slow
		if len(data) > len("[]") {
			more, err := f.deliver(id, data)
			f.stopped = !more
			if f.stopped || err != nil {
				return progressed, err
			}
		}
		progressed = true
		f.from = id + 1
		idle.Reset(silence())
	}
}
