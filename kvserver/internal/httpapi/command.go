package httpapi

import (
	"net/http"
	"net/url"
	"strconv"

	"github.com/seaworthy-raft/seaworthy/internal/servicekit/kvapi"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node/web"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/store"
)

// command executes any command in the encoding of package kv, and responds with the encoded reply, whatever its status.
// A read-only command without a session is served as a read. A command's TTL is in ticks; "?ttl=30s" sets it from a
// duration.
func (h *Handler) command(q *web.Request) error {
	b, err := q.ReadBody(kv.CommandBytesMax)
	if err != nil {
		return err
	}
	var c kv.Command
	if err := kv.DecodeCommand(b, &c); err != nil {
		return web.BadRequest(err.Error())
	}
	if err := store.SetSession(q, &c); err != nil {
		return err
	}
	if err := h.setTTL(q.Params, &c); err != nil {
		return err
	}
	if c.ReadOnly() && c.Session != 0 { // a read through the log cannot be repeated, so reserve memory for its reply first
		if err := q.Share.Wait(q.Context(), kv.ReplyBytesMax); err != nil {
			return err
		}
	}
	r, err := h.execute(q, &c)
	if err != nil {
		return err
	}

	if h.OfferBatches {
		q.W.Header().Set(kvapi.BatchHeader, kvapi.BatchFormat)
	}
	web.WriteBytes(q.W, r.Server.Reply)
	return nil
}

var commandParams = []string{"consistency", "max_age", "ttl"}

// setTTL gives a command the time to live in ?ttl, if there is one.
func (h *Handler) setTTL(params url.Values, c *kv.Command) (err error) {
	if !params.Has("ttl") {
		return nil
	}
	if c.Op != kv.OpPut && c.Op != kv.OpPutIfAbsent && c.Op != kv.OpCompareAndSet && c.Op != kv.OpExpire {
		return web.BadRequest("ttl is allowed only for a command that sets a key or its deadline")
	}
	c.TTL, err = h.ttlOf(params.Get("ttl"))
	return err
}

func (h *Handler) transaction(q *web.Request) error {
	b, err := q.ReadBody(8 * kv.CommandBytesMax) // JSON may escape one byte as six
	if err != nil {
		return err
	}
	if commas(b) > txnCommasMax {
		return store.ErrTooLarge
	}
	c, err := kv.ParseTransaction(b, h.ttlOf)
	if err != nil {
		return web.BadRequest(err.Error())
	}
	q.Share.JSON = true
	r, err := h.do(q, c)
	if err == nil {
		writeTransaction(q.W, r)
	}
	return err
}

// txnCommasMax exceeds the number of JSON values in any valid transaction. Parsing millions of empty values would take
// far more memory than the body has reserved.
const txnCommasMax = 8 * (kv.TxnConditionsMax + kv.TxnReadsMax + kv.TxnWritesMax)

// commas counts the commas of a JSON text outside its strings.
func commas(text []byte) (n int) {
	quoted := false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case c == ',' && !quoted:
			n++
		}
	}
	return n
}

func writeTransaction(w http.ResponseWriter, r *kv.Reply) {
	answer := struct {
		Version uint64 `json:"version"`
		Items   []item `json:"items"`
	}{r.Version, []item{}}
	for i := range r.Items {
		answer.Items = append(answer.Items, itemOf(&r.Items[i], false))
	}
	web.WriteJSON(w, http.StatusOK, &answer)
}

// register opens a session. A request with the headers Session and Serial can be retried, and is applied at most once.
func (h *Handler) register(q *web.Request) error {
	r, err := h.do(q, &kv.Command{Op: kv.OpRegister})
	if err == nil {
		web.WriteJSON(q.W, http.StatusOK, map[string]uint64{"session": r.Session})
	}
	return err
}

func (h *Handler) closeSession(q *web.Request) error {
	n, err := strconv.ParseUint(q.PathValue("session"), 10, 64)
	if err != nil || n == 0 {
		return web.BadRequest("the session must be a number")
	}
	return h.write(q, &kv.Command{Op: kv.OpCloseSession, Session: n})
}
