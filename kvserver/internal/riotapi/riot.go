// Package riotapi serves the routes of riot (github.com/laohanlinux/riot), for programs that were written for it: keys
// and administration as in its first versions, and buckets (kv.Bucket) as in its last. It uses the same keys as the
// other protocols.
//
// riot reads from its own copy by default. Here only ?qs=0 may return a stale value.
package riotapi

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node/web"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/store"
	"github.com/seaworthy-raft/seaworthy/server"
)

type api struct{ service *store.Service }

// Routes returns riot's routes.
func Routes(s *store.Service) []web.Route {
	h := api{s}
	return []web.Route{
		keyRoute("GET /riot", 0, h.get),
		keyRoute("POST /riot", web.Body, h.set),
		keyRoute("DELETE /riot", 0, h.delete),
		bucketRoute("POST /riot/bucket", web.Body, h.createBucket),
		bucketRoute("GET /riot/bucket/{bucket}", 0, h.bucketInfo),
		bucketRoute("DELETE /riot/bucket/{bucket}", 0, h.deleteBucket),
		bucketRoute("GET /riot/bucket/{bucket}/key/{key}", 0, h.bucketGet),
		bucketRoute("POST /riot/bucket/{bucket}/key/{key}", web.Body, h.bucketSet),
		bucketRoute("DELETE /riot/bucket/{bucket}/key/{key}", 0, h.bucketDelete),
		adminRoute("GET /admin/{command}", web.Local|web.AnyParams, h.query),
		adminRoute("POST /admin/join", web.Admin|web.Body, h.join),
		adminRoute("DELETE /admin/remove", web.Admin|web.Body, h.remove),
	}
}

var errInvalidKey = web.BadRequest("invalid key")

// errorBody is riot's error response.
type errorBody struct {
	Code    int    `json:"errCode"`
	Message string `json:"msg"`
	// Applied is "unknown" if the request may have taken effect, and is otherwise omitted. riot has no such field.
	Applied string `json:"applied,omitempty"`
}

// errorBodyOf returns the HTTP status and the response for an error.
func errorBodyOf(err error) (int, errorBody) {
	e := node.ErrorOf(err)
	switch status, _ := node.StatusOf(e); {
	case error(e) == errInvalidKey:
		return http.StatusForbidden, errorBody{Code: 40003, Message: "invalid key"}
	case e.Code == "not_found":
		return http.StatusNotFound, errorBody{Code: 40004, Message: "not found"}
	case e.Code == "bad_request", e.Code == "too_large", e.Code == "serial_reused":
		return http.StatusForbidden, errorBody{Code: 40005, Message: "Invalid Request"}
	case e.Applied == "unknown":
		return http.StatusConflict, errorBody{Code: 40002, Message: "net work timeout", Applied: e.Applied}
	case status == http.StatusServiceUnavailable, e.Code == "timeout", e.Code == "busy":
		return http.StatusConflict, errorBody{Code: 40002, Message: "net work timeout"}
	}
	return http.StatusInternalServerError, errorBody{Code: 50000, Message: "riot server error"}
}

// keyRoute returns a route that responds with the raw value.
func keyRoute(pattern string, traits web.Traits, f func(q *web.Request, key, value []byte) ([]byte, error)) web.Route {
	return web.Route{Pattern: pattern, Traits: traits | web.Session, Params: []string{"key", "qs"},
		Serve: func(q *web.Request) error {
			value, err := q.ReadBody(kv.CommandBytesMax)
			if err == nil && q.Params.Get("key") == "" {
				err = errInvalidKey
			}
			if err == nil {
				value, err = f(q, []byte(q.Params.Get("key")), value)
			}
			if err == nil {
				web.WriteBytes(q.W, value)
			}
			return err
		},
		Fail: func(q *web.Request, err error) {
			status, e := errorBodyOf(err)
			web.WriteJSON(q.W, status, e)
		}}
}

// run executes a command, and returns an error unless it succeeded.
func (h api) run(q *web.Request, c *kv.Command) (*kv.Reply, error) {
	level := server.Linearizable
	switch q.Params.Get("qs") {
	case "", "1":
	case "0":
		level = server.Stale
	default:
		return nil, web.BadRequest("qs must be 0 or 1")
	}
	if err := store.SetSession(q, c); err != nil {
		return nil, err
	}
	if err := c.Check(); err != nil {
		return nil, web.BadRequest(err.Error())
	}
	r, err := h.service.Execute(q.Context(), c, store.ExecOptions{Level: level, Share: &q.Share})
	if err != nil {
		return nil, err
	}
	if e := store.ReplyError(&r.Reply); e != nil {
		return nil, e
	}
	return &r.Reply, nil
}

func (h api) get(q *web.Request, key, _ []byte) ([]byte, error) {
	r, err := h.run(q, &kv.Command{Op: kv.OpGet, Key: key})
	if err != nil {
		return nil, err
	}
	return r.Value, nil
}

func (h api) set(q *web.Request, key, value []byte) ([]byte, error) {
	if len(value) == 0 {
		return nil, web.BadRequest("the value is empty")
	}
	_, err := h.run(q, &kv.Command{Op: kv.OpPut, Key: key, Value: value})
	return nil, err
}

// delete also succeeds if the key does not exist.
func (h api) delete(q *web.Request, key, _ []byte) ([]byte, error) {
	_, err := h.run(q, &kv.Command{Op: kv.OpTxn, Writes: []kv.TxnWrite{{Op: kv.OpDelete, Key: key}}})
	return nil, err
}

// bucketAnswer is the response of the bucket routes. Ret is zero, or an error number.
type bucketAnswer struct {
	Data    any    `json:"data,omitempty"`
	Ret     int    `json:"ret"`
	Applied string `json:"applied,omitempty"` // as in errorBody
}

func bucketRoute(pattern string, traits web.Traits, f func(q *web.Request, b kv.Bucket, value []byte) (any, error)) web.Route {
	return web.Route{Pattern: pattern, Traits: traits | web.Session, Params: []string{"qs"},
		Serve: func(q *web.Request) error {
			value, err := q.ReadBody(kv.CommandBytesMax)
			if err != nil {
				return err
			}
			name := q.PathValue("bucket")
			if name == "" { // the body names a new bucket
				name = string(value)
			}
			if name == "" || strings.Contains(name, "/") {
				return errInvalidKey
			}
			data, err := f(q, kv.Bucket(name), value)
			if err == nil {
				web.WriteJSON(q.W, http.StatusOK, bucketAnswer{Data: data})
			}
			return err
		},
		Fail: func(q *web.Request, err error) {
			status, e := errorBodyOf(err)
			answer := bucketAnswer{Applied: e.Applied}
			switch status {
			case http.StatusForbidden:
				answer.Ret = 2
			case http.StatusNotFound:
				answer.Ret = 4
			default:
				status, answer.Ret = http.StatusInternalServerError, 1
			}
			web.WriteJSON(q.W, status, answer)
		}}
}

func (h api) createBucket(q *web.Request, b kv.Bucket, _ []byte) (any, error) {
	c := b.Create()
	_, err := h.run(q, &c)
	return nil, err
}

func (h api) deleteBucket(q *web.Request, b kv.Bucket, _ []byte) (any, error) {
	c := b.Delete()
	_, err := h.run(q, &c)
	return nil, err
}

// bucketInfo counts the keys. riot's other statistics describe its files, and are omitted.
func (h api) bucketInfo(q *web.Request, b kv.Bucket, _ []byte) (any, error) {
	if _, err := h.run(q, &kv.Command{Op: kv.OpGet, Key: b.Key("")}); err != nil {
		return nil, err
	}
	keys := 0
	for after, more := []byte(nil), true; more; {
		c := b.Keys(after)
		r, err := h.run(q, &c)
		if err != nil {
			return nil, err
		}
		if more = r.More && len(r.Items) > 0; more {
			after = r.Items[len(r.Items)-1].Key
		}
		keys += len(r.Items)
	}
	return map[string]int{"KeyN": keys}, nil
}

func (h api) bucketGet(q *web.Request, b kv.Bucket, _ []byte) (any, error) {
	r, err := h.run(q, &kv.Command{Op: kv.OpGet, Key: b.Key(q.PathValue("key"))})
	if err != nil {
		return nil, err
	}
	return kv.Text(r.Value), nil
}

// bucketSet sets a key if the bucket exists.
func (h api) bucketSet(q *web.Request, b kv.Bucket, value []byte) (any, error) {
	c := b.Put(q.PathValue("key"), value)
	_, err := h.run(q, &c)
	if e := (*node.Error)(nil); errors.As(err, &e) && e.Code == "conflict" {
		err = node.NewError("not_found", "there is no such bucket")
	}
	return nil, err
}

func (h api) bucketDelete(q *web.Request, b kv.Bucket, _ []byte) (any, error) {
	_, err := h.delete(q, b.Key(q.PathValue("key")), nil)
	return nil, err
}

// The error numbers of /admin, which responds with status 200 even then.
const (
	adminBadBody = iota + 2
	adminNoLeader
	adminFailed
	adminNoCommand
)

// adminAnswer is the response of /admin. After a failure, Error is its number and Results its message.
type adminAnswer struct {
	Results any     `json:"results"`
	Error   int     `json:"error"`
	Time    float64 `json:"time"`              // seconds
	Applied string  `json:"applied,omitempty"` // as in errorBody
}

func adminRoute(pattern string, traits web.Traits, f func(q *web.Request) (results any, err error)) web.Route {
	return web.Route{Pattern: pattern, Traits: traits,
		Serve: func(q *web.Request) error {
			results, err := f(q)
			if err == nil {
				web.WriteJSON(q.W, http.StatusOK, adminAnswer{Results: results, Time: time.Since(q.Began).Seconds()})
			}
			return err
		},
		Fail: func(q *web.Request, err error) {
			e := node.ErrorOf(err)
			_, riot := errorBodyOf(e)
			answer := adminAnswer{Results: e.Message, Error: adminBadBody, Time: time.Since(q.Began).Seconds(),
				Applied: riot.Applied}
			switch status, _ := node.StatusOf(e); {
			case e.Code == "no_leader":
				answer.Error = adminNoLeader
			case e.Code == "not_found":
				answer.Error = adminNoCommand
			case status >= http.StatusInternalServerError:
				answer.Error = adminFailed
			}
			web.WriteJSON(q.W, http.StatusOK, answer)
		}}
}

// query serves GET /admin/{command}.
func (h api) query(q *web.Request) (any, error) {
	s, err := h.service.Server.Status(q.Context())
	if err != nil {
		return nil, err
	}
	switch q.PathValue("command") {
	case "status":
		switch s.Role {
		case core.RoleLeader:
			return "Leader", nil
		case core.RoleFollower:
			return "Follower", nil
		}
		return "Candidate", nil
	case "leader":
		if s.Leader == 0 {
			return nil, node.NewError("no_leader", "no replica leads at the moment")
		}
		address, _ := server.SplitAddress(s.Configuration.Member(s.Leader).Address)
		return address, nil
	case "lrpc": // this replica's client address
		_, clients := server.SplitAddress(s.Configuration.Member(s.ID).Address)
		return clients, nil
	case "peer":
		all := []string{}
		for _, m := range node.MembersOf(&s.Configuration) {
			all = append(all, m.Address)
		}
		return all, nil
	}
	return nil, node.NewError("not_found", "unknown command; use status, peer, leader or lrpc")
}

// member is a member as riot identifies it. To join, it also needs ID and Client, which riot does not have.
type member struct {
	IP     string         `json:"ip"`
	Port   string         `json:"port"`
	ID     core.ReplicaID `json:"id"`
	Client string         `json:"client"`
}

// findMember returns the member at the address in a request. Its ID is zero if there is none.
func (h api) findMember(q *web.Request) (asked member, found node.Member, err error) {
	b, err := q.ReadBody(kv.CommandBytesMax)
	if err != nil {
		return asked, found, err
	}
	if err := json.Unmarshal(b, &asked); err != nil || asked.IP == "" || asked.Port == "" {
		return asked, found, web.BadRequest(`want {"ip":"10.0.0.4","port":"7000"}`)
	}
	// A stale view would report success for a change that was not made.
	if err := h.service.Barrier(q.Context()); err != nil {
		return asked, found, err
	}
	s, err := h.service.Server.Status(q.Context())
	for _, m := range node.MembersOf(&s.Configuration) {
		if m.Address == net.JoinHostPort(asked.IP, asked.Port) {
			found = m
		}
	}
	if err == nil && found.ID != 0 && ((asked.ID != 0 && asked.ID != found.ID) || (asked.Client != "" && asked.Client != found.Client)) {
		err = web.BadRequest(fmt.Sprintf("the member at that address has id %d and the client address %s", found.ID, found.Client))
	}
	return asked, found, err
}

func (h api) join(q *web.Request) (any, error) {
	asked, found, err := h.findMember(q)
	if err != nil || found.ID != 0 {
		return nil, err
	}
	if asked.ID == 0 || asked.Client == "" {
		return nil, web.BadRequest(`a new member also needs "id":4, the one that it was started with, ` +
			`and "client":"10.0.0.4:8000"; kvd start --join does all this by itself`)
	}
	m := node.Member{ID: asked.ID, Address: net.JoinHostPort(asked.IP, asked.Port), Client: asked.Client}
	_, err = h.service.AddMember(q.Context(), node.Caller{Address: q.RemoteAddr}, m)
	return nil, err
}

func (h api) remove(q *web.Request) (any, error) {
	_, found, err := h.findMember(q)
	if err == nil && found.ID != 0 {
		_, err = h.service.Remove(q.Context(), node.Caller{Address: q.RemoteAddr}, found.ID)
	}
	return nil, err
}
