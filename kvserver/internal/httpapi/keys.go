package httpapi

import (
	"cmp"
	"net/http"
	"net/url"
	"strconv"

	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node/web"
	"github.com/seaworthy-raft/seaworthy/kv"
)

// get responds with the raw value.
func (h *Handler) get(q *web.Request) error {
	match, err1 := parseTags(q, "If-Match")
	none, err2 := parseTags(q, "If-None-Match")
	if err := cmp.Or(err1, err2); err != nil {
		return err
	}
	r, err := h.do(q, &kv.Command{Op: kv.OpGet, Key: key(q)})
	if err != nil {
		return err
	}
	setVersion(q, r.Version)
	switch {
	case match.present && !match.match(r.Version):
		e := node.NewError("conflict", "the key has another version")
		e.Version = r.Version
		return e
	case none.match(r.Version):
		q.W.WriteHeader(http.StatusNotModified)
	default:
		web.WriteBytes(q.W, r.Value)
	}
	return nil
}

func key(q *web.Request) []byte {
	_, _, key := keyPattern(q.URL.Path)
	return []byte(key)
}

// put sets a key to the body. With If-Match it does so only if the key has that version, and with "If-None-Match: *"
// only if there is no such key. With "?ttl=30s" the key expires after that time.
func (h *Handler) put(q *web.Request) error {
	value, err1 := q.ReadBody(kv.CommandBytesMax)
	ttl, err2 := h.ttlParam(q)
	match, err3 := parseTags(q, "If-Match")
	none, err4 := parseTags(q, "If-None-Match")
	if err := cmp.Or(err1, err2, err3, err4); err != nil {
		return err
	}
	c := &kv.Command{Op: kv.OpPut, Key: key(q), Value: value, TTL: ttl}
	switch {
	case none.present && (match.present || !none.any):
		return web.BadRequest(`use either "If-Match: VERSION" or "If-None-Match: *"`)
	case none.present:
		c.Op = kv.OpPutIfAbsent
	case match.present:
		return h.writeIf(q, c, match)
	}
	return h.write(q, c)
}

// written is the response to a write.
type written struct {
	Version uint64 `json:"version"`
	Number  *int64 `json:"number,omitempty"`
	Count   uint64 `json:"count,omitempty"`
}

func (h *Handler) write(q *web.Request, c *kv.Command) error {
	r, err := h.do(q, c)
	if err != nil {
		return err
	}
	answer := written{Version: r.Version, Count: r.Count}
	if c.Op == kv.OpIncrement {
		answer.Number = &r.Number
	}
	setVersion(q, r.Version)
	web.WriteJSON(q.W, http.StatusOK, &answer)
	return nil
}

// update modifies a key. "?append" appends the body to the value, "?increment=N" adds N to it, and "?ttl=30s" or
// "?ttl=never" changes when the key expires.
func (h *Handler) update(q *web.Request) (err error) {
	c := &kv.Command{Key: key(q)}
	switch {
	case len(q.Params) == 0:
		return web.BadRequest("POST requires ?append, ?increment=N or ?ttl=TIME; PUT sets a value")
	case len(q.Params) > 1:
		return web.BadRequest("use only one of ?append, ?increment=N and ?ttl=TIME")
	case q.Params.Has("append"):
		c.Op = kv.OpAppend
		c.Value, err = q.ReadBody(kv.CommandBytesMax)
	case q.Params.Has("increment"):
		c.Op = kv.OpIncrement
		c.Delta, err = strconv.ParseInt(q.Params.Get("increment"), 10, 64)
		if err != nil {
			return web.BadRequest("increment must be a signed 64-bit integer")
		}
	default:
		c.Op = kv.OpExpire
		if q.Params.Get("ttl") != never {
			c.TTL, err = h.ttlParam(q)
		}
	}
	if err == nil && c.Op != kv.OpAppend {
		err = q.NoBody()
	}
	if err != nil {
		return err
	}
	return h.write(q, c)
}

// delete removes a key. With If-Match it does so only if the key has that version.
func (h *Handler) delete(q *web.Request) error {
	c := &kv.Command{Op: kv.OpDelete, Key: key(q)}
	switch match, err := parseTags(q, "If-Match"); {
	case q.Header["If-None-Match"] != nil:
		return web.BadRequest("If-None-Match is not supported here; a transaction can have any condition")
	case err != nil:
		return err
	case match.present:
		return h.writeIf(q, c, match)
	}
	return h.write(q, c)
}

// item is a key in a response. Value is nil if the key does not exist, or only keys were requested.
type item struct {
	Key     kv.Text  `json:"key"`
	Value   *kv.Text `json:"value,omitempty"`
	Version uint64   `json:"version"`
}

func itemOf(i *kv.Item, keysOnly bool) item {
	j := item{Key: kv.Text(i.Key), Version: i.Version}
	if !keysOnly && i.Version > 0 {
		value := kv.Text(i.Value)
		j.Value = &value
	}
	return j
}

// page is the response to a scan.
type page struct {
	Items []item `json:"items"`
	// More is set if the range has further keys. Next is then the URL of the next page.
	More bool   `json:"more"`
	Next string `json:"next,omitempty"`
}

// scan lists keys in order: those from start to end, or those with a prefix.
func (h *Handler) scan(q *web.Request) error {
	params := q.Params
	c, err := rangeOf(params, kv.OpScan)
	if err != nil {
		return err
	}
	c.Reverse = params.Has("reverse")
	if text := params.Get("limit"); text != "" {
		n, err := strconv.ParseUint(text, 10, 32)
		if err != nil {
			return web.BadRequest("limit must be a number")
		}
		c.Limit = uint32(n)
	}
	q.Share.JSON = true
	r, err := h.do(q, c)
	if err != nil {
		return err
	}
	p := page{Items: []item{}, More: r.More}
	for i := range r.Items {
		p.Items = append(p.Items, itemOf(&r.Items[i], params.Has("keys")))
	}
	if n := len(r.Items); r.More && n > 0 {
		last := r.Items[n-1].Key
		params.Del("prefix")
		params.Set("start", string(c.Key))
		params.Set("end", string(c.End))
		if c.Reverse {
			params.Set("end", string(last))
		} else {
			params.Set("start", string(kv.NextKey(last))) // there is a next key, since More is set
		}
		p.Next = q.URL.Path + "?" + params.Encode()
	}
	web.WriteJSON(q.W, http.StatusOK, &p)
	return nil
}

func (h *Handler) deleteRange(q *web.Request) error {
	params := q.Params
	c, err := rangeOf(params, kv.OpDeleteRange)
	if err != nil {
		return err
	}
	if len(c.Key)+len(c.End) == 0 && !params.Has("all") {
		return web.BadRequest("this would delete all keys; add ?all to confirm")
	}
	return h.write(q, c)
}

// rangeOf returns a command on the range that the query names: start and end, or prefix.
func rangeOf(params url.Values, op kv.Op) (*kv.Command, error) {
	c := &kv.Command{Op: op, Key: []byte(params.Get("start")), End: []byte(params.Get("end"))}
	if params.Has("prefix") {
		if params.Has("start") || params.Has("end") {
			return nil, web.BadRequest("use either start and end, or prefix")
		}
		c.Key = []byte(params.Get("prefix"))
		c.End = kv.PrefixEnd(c.Key)
	}
	return c, nil
}
