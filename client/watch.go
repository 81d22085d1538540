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

	"github.com/seaworthy-raft/seaworthy/kv"
)

// Watching says which keys a watch is about, and from when on.
type Watching struct {
	// Key is a single key, and Prefix the beginning of several. Or they go from Start up to End, which is not one of them, or has no
	// bound if it is empty. Without any of these, the watch is about all keys.
	Key, Prefix, Start, End string
	// From is the index of the first entry of the log that may have made a change: for somebody who has read the keys, one more than
	// the Index of that Reply, and than that of the first if there were several. Zero: the watch begins now.
	From uint64
}

// ErrCompacted: no replica has all that has changed since the index where the watch was to go on, because that is long ago, or much has
// changed, or all of them were started anew, or the cluster was recovered. Read the keys again, and watch from there on. After a
// restore the error is also an ErrOtherCluster.
var ErrCompacted = errors.New("client: too old to be watched")

// silenceTime is after what silence a replica is taken for dead. One that lives says something every five seconds, or seven if the others
// are slow.
const silenceTime = 10 * time.Second

// Watch returns what changes, in order, until ctx ends; then, or if it cannot go on, there is an error, and that is the last. Whichever
// replica tells it, and however often that one goes away, nothing is missing and nothing comes twice.
func (c *Client) Watch(ctx context.Context, what Watching) iter.Seq2[kv.EntryChange, error] {
	return func(yield func(kv.EntryChange, error) bool) {
		w := watch{client: c, Watching: what, yield: yield}
		var compacted, foreign error
		home := false // a replica of the client's own cluster has answered in this round
		failed, pause := 0, pauseMin
		for at := rand.N(len(c.addresses)); ; at++ { // not all watch the same replica
			heard, err := w.listen(ctx, c.addresses[at%len(c.addresses)])
			var refused *Error
			switch {
			case w.left:
				return
			case ctx.Err() != nil:
				yield(kv.EntryChange{}, ctx.Err())
				return
			case heard:
				compacted, foreign, home, failed, pause = nil, nil, false, 0, pauseMin
				continue
			case errors.Is(err, ErrCompacted):
				compacted = err // another replica may have more
			case errors.Is(err, ErrOtherCluster):
				foreign = fmt.Errorf("%w: %w", ErrCompacted, err)
			case errors.As(err, &refused) && !refused.passing():
				yield(kv.EntryChange{}, err)
				return
			case refused != nil:
				home = true
			}
			if failed++; failed%len(c.addresses) != 0 {
				continue
			}
			if compacted == nil && !home {
				compacted = foreign
			}
			foreign, home = nil, false
			if compacted != nil {
				yield(kv.EntryChange{}, compacted)
				return
			}
			wait(ctx, pause/2+rand.N(pause/2))
			pause = min(2*pause, pauseMax)
		}
	}
}

// watch is one that goes on, from From.
type watch struct {
	Watching
	client *Client
	yield  func(kv.EntryChange, error) bool
	left   bool // the caller wants no more
}

// path returns the request for what has not been told yet.
func (w *watch) path() string {
	how := url.Values{}
	for name, text := range map[string]string{"key": w.Key, "prefix": w.Prefix, "start": w.Start, "end": w.End} {
		if text != "" {
			how.Set(name, text)
		}
	}
	if w.From > 0 {
		how.Set("from", strconv.FormatUint(w.From, 10))
	}
	return "/v1/watch?" + how.Encode()
}

// listen tells what one replica tells, until that ends, and reports whether it has said anything.
func (w *watch) listen(ctx context.Context, at string) (heard bool, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	silence := time.AfterFunc(silenceTime, cancel)
	defer silence.Stop()
	q, err := w.client.request(ctx, at, http.MethodGet, w.path(), nil)
	if err != nil {
		return false, err
	}
	q.Header.Set("Accept", "text/event-stream")
	body, err := w.client.open(q)
	if err != nil {
		return false, err
	}
	defer body.Close()
	var id uint64
	var data []byte
	for in := bufio.NewReader(body); ; {
		line, err := in.ReadBytes('\n')
		if err != nil {
			return heard, err
		}
		silence.Reset(silenceTime)
		name, text, _ := bytes.Cut(bytes.TrimSuffix(line, []byte("\n")), []byte(": "))
		switch string(name) {
		case "id":
			if id, err = strconv.ParseUint(string(text), 10, 64); err != nil {
				return heard, err
			}
		case "data":
			data = append(data, text...)
		case "": // the event is complete
			silence.Stop() // the caller may take long
			var changes []kv.EntryChange
			if len(data) > 0 {
				if err := json.Unmarshal(data, &changes); err != nil {
					return heard, err
				}
			}
			heard, data, w.From = true, nil, id+1
			for _, c := range changes {
				if !w.yield(c, nil) {
					w.left = true
					return true, nil
				}
			}
			silence.Reset(silenceTime)
		}
	}
}
