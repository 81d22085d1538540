package client

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/host/failover"
	"github.com/seaworthy-raft/seaworthy/kv"
)

// WatchOptions selects the keys and the starting point of [Client.Watch]. The zero value watches all keys from now on.
type WatchOptions struct {
	// Set Key to watch one key, Prefix for the keys with that prefix, or Start and End for the range [Start, End). An
	// empty End means no upper bound. The three forms cannot be combined.
	Key, Prefix, Start, End string
	// From is the log index of the first change to deliver; zero means now. To miss no change after a read, use the
	// Index of its Reply plus one. After a read in several pages, use the Index of the first page.
	From uint64
}

// Watching is the former name of [WatchOptions].
//
// Deprecated: Use [WatchOptions].
type Watching = WatchOptions

// ErrCompacted means that no reachable replica still has the changes from the position of a watch. Replicas keep only a
// bounded history of changes in memory, and lose it when they restart or the cluster is recovered. Read the keys again,
// and watch from there. After a restore the error also matches [ErrOtherCluster].
var ErrCompacted = failover.ErrCompacted

// watchIdleTimeout is how long a watch waits for data before it switches replicas. A healthy replica sends a progress
// notification every five seconds, or seven if its peers are slow.
const watchIdleTimeout = 10 * time.Second

// Watch streams the changes of the selected keys, in log order. If its replica fails, the watch resumes at another one,
// without missing or repeating a change.
//
// The sequence ends when the caller stops iterating, or after it yields an error: that of ctx, [ErrCompacted], or an
// *[Error] that a retry cannot fix.
//
//	for change, err := range c.Watch(ctx, client.WatchOptions{Prefix: "ship/"}) {
//		if err != nil {
//			return err
//		}
//		fmt.Printf("%s = %s\n", change.Key, change.Value)
//	}
func (c *Client) Watch(ctx context.Context, opts WatchOptions) iter.Seq2[kv.EntryChange, error] {
	return func(yield func(kv.EntryChange, error) bool) {
		w := watch{client: c, WatchOptions: opts, yield: yield}
		var compacted, foreign error
		ownAnswered := false // a replica of the client's own cluster has answered in this round
		failed, backoff := 0, backoffMin
		for at := rand.N(len(c.cluster.Addresses())); ; at++ { // spread watches over the replicas
			progressed, err := w.stream(ctx, c.cluster.Addresses()[at%len(c.cluster.Addresses())])
			var refused *Error
			switch {
			case w.stopped:
				return
			case ctx.Err() != nil:
				yield(kv.EntryChange{}, ctx.Err())
				return
			case progressed:
				compacted, foreign, ownAnswered, failed, backoff = nil, nil, false, 0, backoffMin
				continue
			case errors.Is(err, ErrCompacted):
				compacted = err // another replica may have a longer history
			case errors.Is(err, ErrOtherCluster):
				foreign = fmt.Errorf("%w: %w", ErrCompacted, err)
			case errors.As(err, &refused) && !failover.Retryable(refused):
				yield(kv.EntryChange{}, err)
				return
			case refused != nil:
				ownAnswered = true
			}
			if failed++; failed%len(c.cluster.Addresses()) != 0 {
				continue
			}
			if compacted == nil && !ownAnswered {
				compacted = foreign
			}
			foreign, ownAnswered = nil, false
			if compacted != nil {
				yield(kv.EntryChange{}, compacted)
				return
			}
			pause(ctx, backoff/2+rand.N(backoff/2))
			backoff = min(2*backoff, backoffMax)
		}
	}
}

// watch is the state of one call of Watch. From advances as changes are delivered.
type watch struct {
	WatchOptions
	client  *Client
	yield   func(kv.EntryChange, error) bool
	stopped bool // the caller has stopped iterating
}

// path returns the request for the changes that have not been delivered yet.
func (w *watch) path() string {
	params := url.Values{}
	for name, text := range map[string]string{"key": w.Key, "prefix": w.Prefix, "start": w.Start, "end": w.End} {
		if text != "" {
			params.Set(name, text)
		}
	}
	if w.From > 0 {
		params.Set("from", strconv.FormatUint(w.From, 10))
	}
	return "/v1/watch?" + params.Encode()
}

// stream delivers the changes from one replica until its stream ends. It reports whether any event has arrived.
func (w *watch) stream(ctx context.Context, at string) (progressed bool, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	idle := time.AfterFunc(watchIdleTimeout, func() {
		w.client.Close() // idle connections may have gone silent too, and each would cost another timeout
		cancel()
	})
	defer idle.Stop()
	q, err := w.client.cluster.Request(ctx, at, http.MethodGet, w.path(), nil)
	if err != nil {
		return false, err
	}
	q.Header.Set("Accept", "text/event-stream")
	body, err := w.client.cluster.Open(q)
	if err != nil {
		return false, err
	}
	defer body.Close()
	var id uint64
	var data []byte
	for in := bufio.NewReader(body); ; {
		line, err := in.ReadBytes('\n')
		if err != nil {
			return progressed, err
		}
		idle.Reset(watchIdleTimeout)
		name, text, _ := bytes.Cut(bytes.TrimSuffix(line, []byte("\n")), []byte(": "))
		switch string(name) {
		case "id":
			if id, err = strconv.ParseUint(string(text), 10, 64); err != nil {
				return progressed, err
			}
		case "data":
			data = append(data, text...)
		case "": // the event is complete
			idle.Stop() // the caller may be slow
			var changes []kv.EntryChange
			if len(data) > 0 {
				if err := json.Unmarshal(data, &changes); err != nil {
					return progressed, err
				}
			}
			progressed, data, w.From = true, nil, id+1
			for _, c := range changes {
				if !w.yield(c, nil) {
					w.stopped = true
					return true, nil
				}
			}
			idle.Reset(watchIdleTimeout)
		}
	}
}
