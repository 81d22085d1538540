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
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/service"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/web"
	"github.com/seaworthy-raft/seaworthy/server"
)

type api struct{ service *service.Service }

// Routes returns riot's routes.
func Routes(s *service.Service) []web.Route {
	h := api{s}
	return []web.Route{
		keyRoute("GET /riot", 0, h.riotGet),
		keyRoute("POST /riot", web.Body, h.riotSet),
		keyRoute("DELETE /riot", 0, h.riotDelete),
		bucketRoute("POST /riot/bucket", web.Body, h.riotCreateBucket),
		bucketRoute("GET /riot/bucket/{bucket}", 0, h.riotBucketInfo),
		bucketRoute("DELETE /riot/bucket/{bucket}", 0, h.riotDeleteBucket),
		bucketRoute("GET /riot/bucket/{bucket}/key/{key}", 0, h.riotBucketGet),
		bucketRoute("POST /riot/bucket/{bucket}/key/{key}", web.Body, h.riotBucketSet),
		bucketRoute("DELETE /riot/bucket/{bucket}/key/{key}", 0, h.riotBucketDelete),
		adminRoute("GET /admin/{command}", web.Local|web.AnyParams, h.riotLook),
		adminRoute("POST /admin/join", web.Body, h.riotJoin),
		adminRoute("DELETE /admin/remove", web.Body, h.riotRemove),
	}
}

var errRiotKey = web.BadRequest("invalid key")

// riotError is what riot says of an error.
type riotError struct {
	Code    int    `json:"errCode"`
	Message string `json:"msg"`
	// Applied is "unknown" if the request may have taken effect, and else not there. riot does not say.
	Applied string `json:"applied,omitempty"`
}

// riotErrorOf returns that, and the status.
func riotErrorOf(err error) (int, riotError) {
	e := service.ErrorOf(err)
	switch status, _ := service.StatusOf(e); {
	case error(e) == errRiotKey:
		return http.StatusForbidden, riotError{Code: 40003, Message: "invalid key"}
	case e.Code == "not_found":
		return http.StatusNotFound, riotError{Code: 40004, Message: "not found"}
	case e.Code == "bad_request", e.Code == "too_large", e.Code == "serial_reused":
		return http.StatusForbidden, riotError{Code: 40005, Message: "Invalid Request"}
	case e.Applied == "unknown":
		return http.StatusConflict, riotError{Code: 40002, Message: "net work timeout", Applied: e.Applied}
	case status == http.StatusServiceUnavailable, e.Code == "timeout", e.Code == "busy":
		return http.StatusConflict, riotError{Code: 40002, Message: "net work timeout"}
	}
	return http.StatusInternalServerError, riotError{Code: 50000, Message: "riot server error"}
}

// keyRoute answers with the value as it is, or with an error.
func keyRoute(pattern string, traits web.Traits, f func(q *web.Request, key, value []byte) ([]byte, error)) web.Route {
	return web.Route{Pattern: pattern, Traits: traits | web.Session, Params: []string{"key", "qs"},
		Serve: func(q *web.Request) error {
			value, err := q.ReadBody(kv.CommandBytesMax)
			if err == nil && q.Params.Get("key") == "" {
				err = errRiotKey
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
			status, e := riotErrorOf(err)
			web.WriteJSON(q.W, status, e)
		}}
}

// riotRun carries out a command, and returns an error if it did not succeed.
func (h api) riotRun(q *web.Request, c *kv.Command) (*kv.Reply, error) {
	level := server.Linearizable
	switch q.Params.Get("qs") {
	case "", "1":
	case "0":
		level = server.Stale
	default:
		return nil, web.BadRequest("qs is 0 or 1")
	}
	if err := q.SetSession(c); err != nil {
		return nil, err
	}
	if err := c.Check(); err != nil {
		return nil, web.BadRequest(err.Error())
	}
	r, err := h.service.Execute(q.Context(), c, service.How{Level: level, Share: &q.Share})
	if err != nil {
		return nil, err
	}
	if e := service.ReplyError(&r.Reply); e != nil {
		return nil, e
	}
	return &r.Reply, nil
}

func (h api) riotGet(q *web.Request, key, _ []byte) ([]byte, error) {
	r, err := h.riotRun(q, &kv.Command{Op: kv.OpGet, Key: key})
	if err != nil {
		return nil, err
	}
	return r.Value, nil
}

func (h api) riotSet(q *web.Request, key, value []byte) ([]byte, error) {
	if len(value) == 0 {
		return nil, web.BadRequest("the value is empty")
	}
	_, err := h.riotRun(q, &kv.Command{Op: kv.OpPut, Key: key, Value: value})
	return nil, err
}

// riotDelete succeeds if there is no such key, too.
func (h api) riotDelete(q *web.Request, key, _ []byte) ([]byte, error) {
	_, err := h.riotRun(q, &kv.Command{Op: kv.OpTxn, Writes: []kv.TxnWrite{{Op: kv.OpDelete, Key: key}}})
	return nil, err
}

// bucketAnswer has zero in Ret, or a number for an error.
type bucketAnswer struct {
	Data    any    `json:"data,omitempty"`
	Ret     int    `json:"ret"`
	Applied string `json:"applied,omitempty"` // as in riotError
}

func bucketRoute(pattern string, traits web.Traits, f func(q *web.Request, b kv.Bucket, value []byte) (any, error)) web.Route {
	return web.Route{Pattern: pattern, Traits: traits | web.Session, Params: []string{"qs"},
		Serve: func(q *web.Request) error {
			value, err := q.ReadBody(kv.CommandBytesMax)
			if err != nil {
				return err
			}
			name := q.PathValue("bucket")
			if name == "" { // a new one
				name = string(value)
			}
			if name == "" || strings.Contains(name, "/") {
				return errRiotKey
			}
			data, err := f(q, kv.Bucket(name), value)
			if err == nil {
				web.WriteJSON(q.W, http.StatusOK, bucketAnswer{Data: data})
			}
			return err
		},
		Fail: func(q *web.Request, err error) {
			status, e := riotErrorOf(err)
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

func (h api) riotCreateBucket(q *web.Request, b kv.Bucket, _ []byte) (any, error) {
	c := b.Create()
	_, err := h.riotRun(q, &c)
	return nil, err
}

func (h api) riotDeleteBucket(q *web.Request, b kv.Bucket, _ []byte) (any, error) {
	c := b.Delete()
	_, err := h.riotRun(q, &c)
	return nil, err
}

// riotBucketInfo counts the keys. What else riot tells of a bucket is about its files.
func (h api) riotBucketInfo(q *web.Request, b kv.Bucket, _ []byte) (any, error) {
	if _, err := h.riotRun(q, &kv.Command{Op: kv.OpGet, Key: b.Key("")}); err != nil {
		return nil, err
	}
	keys := 0
	for after, more := []byte(nil), true; more; {
		c := b.Keys(after)
		r, err := h.riotRun(q, &c)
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

func (h api) riotBucketGet(q *web.Request, b kv.Bucket, _ []byte) (any, error) {
	r, err := h.riotRun(q, &kv.Command{Op: kv.OpGet, Key: b.Key(q.PathValue("key"))})
	if err != nil {
		return nil, err
	}
	return kv.Text(r.Value), nil
}

// riotBucketSet sets a key only if there is the bucket.
func (h api) riotBucketSet(q *web.Request, b kv.Bucket, value []byte) (any, error) {
	c := b.Put(q.PathValue("key"), value)
	_, err := h.riotRun(q, &c)
	if e := (*service.Error)(nil); errors.As(err, &e) && e.Code == "conflict" {
		err = service.NewError("not_found", "there is no such bucket")
	}
	return nil, err
}

func (h api) riotBucketDelete(q *web.Request, b kv.Bucket, _ []byte) (any, error) {
	_, err := h.riotDelete(q, b.Key(q.PathValue("key")), nil)
	return nil, err
}

// The errors of the administration, which come with status 200.
const (
	riotBadBody = iota + 2
	riotNoLeader
	riotFailed
	riotNoCommand
)

// adminAnswer has zero in Error, or a number and the error's message in Results.
type adminAnswer struct {
	Results any     `json:"results"`
	Error   int     `json:"error"`
	Time    float64 `json:"time"`              // seconds
	Applied string  `json:"applied,omitempty"` // as in riotError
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
			e := service.ErrorOf(err)
			_, riot := riotErrorOf(e)
			answer := adminAnswer{Results: e.Message, Error: riotBadBody, Time: time.Since(q.Began).Seconds(), Applied: riot.Applied}
			switch status, _ := service.StatusOf(e); {
			case e.Code == "no_leader":
				answer.Error = riotNoLeader
			case e.Code == "not_found":
				answer.Error = riotNoCommand
			case status >= http.StatusInternalServerError:
				answer.Error = riotFailed
			}
			web.WriteJSON(q.W, http.StatusOK, answer)
		}}
}

// riotLook answers the questions of /admin.
func (h api) riotLook(q *web.Request) (any, error) {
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
			return nil, service.NewError("no_leader", "no replica leads at the moment")
		}
		address, _ := server.SplitAddress(s.Configuration.Member(s.Leader).Address)
		return address, nil
	case "lrpc": // where requests for this replica are sent to
		_, clients := server.SplitAddress(s.Configuration.Member(s.ID).Address)
		return clients, nil
	case "peer":
		all := []string{}
		for _, m := range service.MembersOf(&s.Configuration) {
			all = append(all, m.Address)
		}
		return all, nil
	}
	return nil, service.NewError("not_found", "there are status, peer, leader and lrpc")
}

// riotMember is a member as riot names it. A new one has an id here, and an address for clients.
type riotMember struct {
	IP     string         `json:"ip"`
	Port   string         `json:"port"`
	ID     core.ReplicaID `json:"id"`
	Client string         `json:"client"`
}

// riotFind returns the member that a request is about. Its id is zero if there is none at that address.
func (h api) riotFind(q *web.Request) (asked riotMember, there service.Member, err error) {
	b, err := q.ReadBody(kv.CommandBytesMax)
	if err != nil {
		return asked, there, err
	}
	if err := json.Unmarshal(b, &asked); err != nil || asked.IP == "" || asked.Port == "" {
		return asked, there, web.BadRequest(`want {"ip":"10.0.0.4","port":"7000"}`)
	}
	// A stale view would report success for a change that was not made.
	if err := h.service.Barrier(q.Context()); err != nil {
		return asked, there, err
	}
	s, err := h.service.Server.Status(q.Context())
	for _, m := range service.MembersOf(&s.Configuration) {
		if m.Address == net.JoinHostPort(asked.IP, asked.Port) {
			there = m
		}
	}
	if err == nil && there.ID != 0 && (asked.ID != 0 && asked.ID != there.ID || asked.Client != "" && asked.Client != there.Client) {
		err = web.BadRequest(fmt.Sprintf("the member at that address has id %d and the client address %s", there.ID, there.Client))
	}
	return asked, there, err
}

func (h api) riotJoin(q *web.Request) (any, error) {
	asked, there, err := h.riotFind(q)
	if err != nil || there.ID != 0 {
		return nil, err
	}
	if asked.ID == 0 || asked.Client == "" {
		return nil, web.BadRequest(`a new member also needs "id":4, the one that it was started with, and "client":"10.0.0.4:8000"; kvd start --join does all this by itself`)
	}
	m := service.Member{ID: asked.ID, Address: net.JoinHostPort(asked.IP, asked.Port), Client: asked.Client}
	_, err = h.service.AddMember(q.Context(), service.Caller{Address: q.RemoteAddr}, m)
	return nil, err
}

func (h api) riotRemove(q *web.Request) (any, error) {
	_, there, err := h.riotFind(q)
	if err == nil && there.ID != 0 {
		_, err = h.service.Remove(q.Context(), service.Caller{Address: q.RemoteAddr}, there.ID)
	}
	return nil, err
}
