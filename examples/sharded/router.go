package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/server/multiraft"
)

// router serves the shards that its host has, and redirects requests for the others.
type router struct {
	host      *multiraft.Host
	address   string
	founders  []string
	placement atomic.Pointer[map[string][]string]
}

func shardOf(key string) string { return shardName(crc32.ChecksumIEEE([]byte(key)) % shards) }

// follow keeps the placement current.
func (r *router) follow(ctx context.Context) error {
	for ; ; time.Sleep(time.Second) {
		placement, err := r.host.Placement(ctx, r.founders...)
		if err != nil {
			return err
		}
		r.placement.Store(&placement)
	}
}

func (r *router) handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /counters/{key}", func(w http.ResponseWriter, q *http.Request) {
		r.route(w, q, func(ctx context.Context, group *server.Server) (server.Result, error) {
			return group.Read(ctx, []byte(q.PathValue("key")), server.Linearizable)
		})
	})
	mux.HandleFunc("POST /counters/{key}", r.add)
	mux.HandleFunc("GET /placement", func(w http.ResponseWriter, _ *http.Request) { _ = json.NewEncoder(w).Encode(r.placement.Load()) })
	mux.HandleFunc("GET /status", func(w http.ResponseWriter, q *http.Request) {
		_ = json.NewEncoder(w).Encode(r.host.Status(q.Context()))
	})
	mux.HandleFunc("GET /metrics", func(w http.ResponseWriter, q *http.Request) {
		w.Header().Set("Content-Type", "text/plain; version=0.0.4")
		_ = r.host.Status(q.Context()).WriteMetrics(w)
	})
	mux.HandleFunc("POST /drain", operate(r.drain))
	mux.HandleFunc("DELETE /groups/{name}", operate(r.remove))
	mux.HandleFunc("PUT /groups/{name}", operate(r.replace))
	mux.HandleFunc("GET /groups/{name}/backup", r.backUp)
	return mux
}

// operate serves an administrative call. Those take the IDs that /status shows, so a job may repeat them.
func operate(call func(*http.Request) error) http.HandlerFunc {
	return func(w http.ResponseWriter, q *http.Request) {
		if err := call(q); err != nil {
			http.Error(w, err.Error(), http.StatusConflict)
		}
	}
}

// drain takes the ID of a host, or the address that it has now.
func (r *router) drain(q *http.Request) error {
	if from := q.FormValue("from"); from != "" {
		return r.host.Drain(q.Context(), from, q.Form["to"]...)
	}
	id, err := strconv.ParseUint(q.FormValue("id"), 10, 64)
	if err == nil {
		err = r.host.DrainHost(q.Context(), multiraft.HostID(id), q.Form["to"]...)
	}
	return err
}

func (r *router) remove(q *http.Request) error {
	id, err := strconv.ParseUint(q.FormValue("id"), 10, 64)
	if err == nil {
		err = r.host.RemoveGroup(q.Context(), q.PathValue("name"), core.ClusterID(id))
	}
	return err
}

// replace restores the backup in the request's body, on this host and those in the parameter with.
func (r *router) replace(q *http.Request) error {
	query := q.URL.Query() // FormValue could consume the body
	id, err := strconv.ParseUint(query.Get("id"), 10, 64)
	if err == nil {
		hosts := append(query["with"], r.address)
		err = r.host.ReplaceGroup(q.Context(), q.PathValue("name"), core.ClusterID(id), q.Body, hosts...)
	}
	return err
}

func (r *router) backUp(w http.ResponseWriter, q *http.Request) {
	group, err := r.host.Group(q.PathValue("name"))
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	if _, err := group.Backup(q.Context(), w); err != nil {
		panic(http.ErrAbortHandler) // the client must not take a part for the whole
	}
}

func (r *router) add(w http.ResponseWriter, q *http.Request) {
	by, badAmount := strconv.ParseInt(q.FormValue("by"), 10, 64)
	serial, badSerial := strconv.ParseUint(q.FormValue("serial"), 10, 64)
	a := addition{q.PathValue("key"), by, q.FormValue("client"), serial}
	if errors.Join(badAmount, badSerial) != nil || serial == 0 || a.Client == "" || !utf8.ValidString(a.Key) || !utf8.ValidString(a.Client) {
		http.Error(w, "give by, client, and a serial that rises from 1 with each addition", http.StatusBadRequest)
		return
	}
	command, _ := json.Marshal(a) // its types cannot fail
	r.route(w, q, func(ctx context.Context, group *server.Server) (server.Result, error) {
		return group.Submit(ctx, command)
	})
}

// route calls the key's shard. After the status 503, a client repeats the request, at any host.
func (r *router) route(w http.ResponseWriter, q *http.Request, call func(context.Context, *server.Server) (server.Result, error)) {
	name := shardOf(q.PathValue("key"))
	group, err := r.host.Group(name)
	if placement := r.placement.Load(); err != nil && placement != nil {
		others := slices.DeleteFunc(slices.Clone((*placement)[name]), func(host string) bool { return host == r.address })
		if len(others) > 0 {
			_, clients := server.SplitAddress(others[rand.N(len(others))])
			http.Redirect(w, q, "http://"+clients+q.URL.RequestURI(), http.StatusTemporaryRedirect)
			return
		}
	}
	var result server.Result
	if err == nil {
		ctx, cancel := context.WithTimeout(q.Context(), 5*time.Second)
		defer cancel()
		result, err = call(ctx, group)
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	fmt.Fprintf(w, "%s\n", result.Reply)
}
