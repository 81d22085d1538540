package httpapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"runtime"
	"runtime/debug"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/servicekit/kvapi"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node/web"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/store"
	"github.com/seaworthy-raft/seaworthy/server"
)

// batch executes several calls of the route command concurrently, and sends each answer as soon as it is ready. Package
// kvapi has the encoding.
func (h *Handler) batch(q *web.Request) error {
	body, err := q.ReadBody(kvapi.BatchBytesMax)
	if err != nil {
		return err
	}
	calls, err := kvapi.DecodeBatch(body)
	if err != nil {
		return web.BadRequest(err.Error())
	}
	b, err := h.service.BeginBatch(len(calls), len(body))
	if err != nil {
		return err
	}
	defer b.End()
	q.Budget = b.Budget()

	answers := make(chan kvapi.Answer, len(calls))
	contexts := map[uint32]context.Context{} // by timeout; most calls have the same
	for i, call := range calls {
		ctx := contexts[call.TimeoutMillis]
		if ctx == nil {
			limited, cancel := context.WithTimeout(q.Context(), time.Duration(call.TimeoutMillis)*time.Millisecond)
			defer cancel()
			ctx = limited
			contexts[call.TimeoutMillis] = ctx
		}
		h.workers.run(func() {
			a := h.answer(ctx, q, b, &calls[i])
			a.Call = i
			answers <- a
		})
	}
	h.writeAnswers(q.W, answers, len(calls))
	return nil
}

// writeAnswers receives n answers, even if the client has disconnected, and writes those that are ready together.
func (h *Handler) writeAnswers(w http.ResponseWriter, answers <-chan kvapi.Answer, n int) {
	web.BeginStream(w, kvapi.BatchType)

	var named *node.Identity
	buffer := writeBuffers.Get().(*[writeBytes]byte)
	defer writeBuffers.Put(buffer)
	ready := buffer[:0]
	for n > 0 {
		a := <-answers
		runtime.Gosched() // commands that were committed together are about to answer too
		ready = kvapi.AppendAnswer(ready[:0], &a)
		for n--; len(answers) > 0 && len(ready) < writeBytes; n-- {
			a = <-answers
			ready = kvapi.AppendAnswer(ready, &a)
		}

		// The headers must name the history that has answered. If it changes later, the remaining calls get no answer.
		if named == nil {
			named = h.service.Identity()
			h.NameCluster(w)
		}
		if h.service.Identity().History != named.History {
			continue
		}
		_, _ = w.Write(ready) // the client has disconnected
		if n > 0 {
			_ = http.NewResponseController(w).Flush() // a writer that cannot flush sends everything at the end
		}
	}
}

// writeBytes is the size from which answers are written without looking for more.
const writeBytes = 32 << 10

var writeBuffers = sync.Pool{New: func() any { return new([writeBytes]byte) }}

// answer serves one call of a batch, and measures it as a request of the route command.
func (h *Handler) answer(ctx context.Context, q *web.Request, b *store.Batch, call *kvapi.Call) (a kvapi.Answer) {
	began := time.Now()
	defer func() { // as net/http does for a lone call
		if what := recover(); what != nil {
			h.service.Logger.Error("panic in a call of a batch", "panic", fmt.Sprint(what), "stack", string(debug.Stack()))
			a = answerOfError(server.ErrUnknown)
		}
	}()

	a, err := h.executeCall(ctx, q, b, call)
	if errors.Is(err, store.ErrAlone) {
		return kvapi.Answer{Status: kvapi.StatusAlone}
	} else if err != nil {
		a = answerOfError(err)
	}
	h.observeCall(q.Request, a.Status, time.Since(began))
	return a
}

func (h *Handler) executeCall(ctx context.Context, q *web.Request, b *store.Batch, call *kvapi.Call) (a kvapi.Answer, err error) {
	if call.TimeoutMillis == 0 {
		return a, context.DeadlineExceeded
	}
	var params url.Values
	if call.Query != "" {
		if params, err = web.ParseQuery(call.Query, commandParams); err != nil {
			return a, err
		}
	}
	var c kv.Command
	if err := kv.DecodeCommand(call.Command, &c); err != nil {
		return a, web.BadRequest(err.Error())
	}
	if err := h.setTTL(params, &c); err != nil {
		return a, err
	}
	opts, err := optionsOf(params)
	if err != nil {
		return a, err
	}
	opts.LeaderOnly = q.LeaderOnly()

	r, err := b.Execute(ctx, &c, opts)
	if err != nil {
		return a, err
	}

	a = kvapi.Answer{Status: http.StatusOK, Index: uint64(r.Server.Index), Body: r.Server.Reply}
	_, a.Leader = server.SplitAddress(r.Server.Forwarded)
	if left, ok := h.timeLeft(&c, r); ok {
		a.TTLMillis = uint64(left.Milliseconds())
	}
	return a, nil
}

func answerOfError(err error) kvapi.Answer {
	e := node.ErrorOf(err)
	status, _ := node.StatusOf(e)
	body, _ := json.Marshal(e) // it has nothing that can fail
	return kvapi.Answer{Status: status, Body: body}
}
