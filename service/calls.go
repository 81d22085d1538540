package service

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/host/serverenv"
	"github.com/seaworthy-raft/seaworthy/internal/host/system/ctxtime"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/failover"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node/web"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/service/internal/machine"
)

const (
	callPath     = "/v1/call/"
	sessionsPath = "/v1/sessions"
	streamsPath  = "/v1/streams/"
	tagHeader    = "Tag"

	jsonType     = "application/json"
	codeRejected = "rejected"
)

var errTooLarge = node.NewError("too_large", fmt.Sprintf("an argument may have up to %d bytes", machine.BytesMax))

// attempt is execute without the metrics.
func (r *Replica) attempt(ctx context.Context, c *machine.Call, level server.Level, share *node.Share) (result server.Result, err error) {
	op, ok := r.ops[c.Name]
	if !ok {
		return result, node.NewError("not_found", fmt.Sprintf("there is no command or query %.64q, only %s", c.Name,
			strings.Join(slices.Sorted(maps.Keys(r.ops)), ", ")))
	}
	if err := op.Check(c.Argument); err != nil {
		return result, web.BadRequest(fmt.Sprintf("the argument of %s is invalid: %.300v", c.Name, err))
	}
	began := time.Now()
	if op.Read {
		query := (&machine.Call{Name: c.Name, Argument: c.Argument}).Encode()
		err = r.node.WithLeader(ctx, func() (err error) {
			result, err = r.node.Read(ctx, query, level, share)
			return err
		})
	} else {
		result, err = r.submitCall(ctx, *c, op)
		share.Charge(len(result.Reply))
	}
	if err == nil || ctx.Err() != context.Canceled { // a client that has left is no failure
		r.node.Record(op.Read, time.Since(began), err)
	}
	if err != nil {
		return result, err
	}
	result.Reply, err = resultOf(c.Name, op, result.Reply)
	return result, err
}

// resultOf returns the encoded result in a reply, or the error that clients see.
func resultOf(name string, op *machine.Op, reply []byte) ([]byte, error) {
	if len(reply) == 0 {
		return nil, server.ErrUnknown
	}
	switch rest := reply[1:]; machine.Status(reply[0]) {
	case machine.OK:
		return rest, nil
	case machine.Rejected, machine.Refused, machine.Wrapping:
		e, _ := machine.RejectionOf(machine.Status(reply[0]), rest)
		return nil, (&Rejection{Message: e.Message, Reason: e.Reason, fields: e.Fields, wraps: e.Wraps}).response()
	case machine.NoSuchOp:
		if version, err := strconv.ParseUint(string(rest), 10, 32); err != nil || uint64(op.Since) <= version {
			return nil, buildsDiffer("the leader's build has no command " + name)
		}
		return nil, notInEffect(name, op)
	case machine.BadResult:
		e := &node.Error{Code: "bad_result", Message: name + ": " + string(rest), Applied: node.Unknown}
		if op.Read {
			e.Applied = "no"
		}
		return nil, node.WithStatus(e, http.StatusUnprocessableEntity) // a retry would get the same answer
	case machine.SessionUnknown:
		return nil, node.SessionUnknown()
	case machine.SerialOld:
		return nil, node.SerialOld()
	case machine.SerialReused:
		return nil, node.ErrSerialReused
	}
	return nil, buildsDiffer("the leader's build cannot decode the argument of " + name)
}

// buildsDiffer returns the error for a command that the leader has refused, and that this replica's build executes. Only a
// leader that could not be asked about the command does that.
func buildsDiffer(what string) *node.Error {
	return node.WithStatus(&node.Error{Code: "refused", Applied: node.Unknown, Message: what + ", but this replica executes it. " +
		"Unless it rejects the call until its Service.Version is in effect, their states now differ"},
		http.StatusConflict)
}

// submitCall proposes a call, unless the version in effect or a member's build does not allow it.
func (r *Replica) submitCall(ctx context.Context, c machine.Call, op *machine.Op) (server.Result, error) {
	if err := r.awaitRevision(ctx); err != nil {
		return server.Result{}, err
	}
	r.ensureHistory(ctx)

	// Nothing waits between the decision and the proposal, because a member may meanwhile restart with another build.
	if err := r.vet(ctx, &c, op); err != nil {
		return server.Result{}, err
	}
	return r.submit(ctx, c.Encode())
}

// submit proposes a command, with the date and a seed if all members understand those. Call awaitRevision first.
func (r *Replica) submit(ctx context.Context, command []byte) (server.Result, error) {
	if r.node.Server.Version().Revision > 0 {
		command = machine.Stamp(command)
	}
	return r.node.Server.Submit(ctx, command)
}

// revisionWait is how long the first commands wait for the revision if a member seems to hold it back. The leader may
// know more about that member.
const revisionWait = time.Second

// awaitRevision waits for the first revision, without which a command has no date and no seed. A new cluster waits as
// long as the revision is due, any other at most once, and one that commit 3456f39 has founded not at all.
func (r *Replica) awaitRevision(ctx context.Context) error {
	running := r.node.Server
	expected := func() bool {
		v := running.Version()
		if v.Revision > 0 || v.History%2 == 1 {
			return false
		}
		until := r.revisionDue.Load()
		return until == nil || time.Now().Before(*until) || (v.History == 0 && serverenv.BuildsOf(running).RevisionDue())
	}
	if !expected() {
		return nil
	}
	if err := r.node.Barrier(ctx); err != nil {
		return err
	}

	r.revisionDue.CompareAndSwap(nil, new(time.Now().Add(revisionWait)))
	for expected() {
		if !ctxtime.Sleep(ctx, node.RetryPause) {
			return node.Busy("the new cluster is not ready for commands yet")
		}
	}
	return nil
}

// register opens a session. user is its machine.Call.User.
func (r *Replica) register(ctx context.Context, user uint64) (uint64, error) {
	if err := r.awaitRevision(ctx); err != nil {
		return 0, err
	}
	result, err := r.submit(ctx, machine.RegisterFor(machine.NewHistory(), user))
	if err != nil {
		return 0, err
	}
	if len(result.Reply) != 9 {
		return 0, server.ErrUnknown
	}
	if r.node.Server.Version().History == 0 { // the response must name the history that the session belongs to
		err = r.node.Barrier(ctx)
	}
	return binary.LittleEndian.Uint64(result.Reply[1:]), err
}

// ensureHistory gives a new cluster its history ID before its first command, by opening a session. After a failure, the
// next command tries again.
func (r *Replica) ensureHistory(ctx context.Context) {
	unknown := func() bool { return r.node.Server.Version().History == 0 }
	if unknown() && r.node.Barrier(ctx) == nil && unknown() {
		_, _ = r.register(ctx, 0)
	}
}

// registered is the response to POST /v1/sessions.
type registered struct {
	Session uint64 `json:"session"`
}

// routes returns the routes through which clients call the service.
func (r *Replica) routes() []web.Route {
	params := []string{"consistency", "max_age", "wait", "tag"}
	return []web.Route{
		{Pattern: "POST " + callPath + "{name}", Serve: r.serveCall, Traits: web.Body | web.Session, Params: params},
		{Pattern: "GET " + callPath + "{name}", Serve: r.serveCall, Params: params},
		{Pattern: "GET " + streamsPath + "{name}", Serve: r.serveStream, Traits: web.Lasting, Params: []string{"from", "wait"}},
		{Pattern: "POST " + sessionsPath, Serve: r.serveRegister},
	}
}

// waits reports whether a request is for a query that waits.
func waits(q *http.Request) bool {
	return q.URL.RawQuery != "" && strings.HasPrefix(q.URL.Path, callPath) && q.URL.Query().Has("wait")
}

// serveRoute serves one of routes. A query that waits sets its own time limit.
func (r *Replica) serveRoute(route web.Route, w http.ResponseWriter, q *http.Request) {
	if waits(q) {
		route.Traits |= web.Lasting
	}
	if conn, ok := q.Context().Value(connKey{}).(http.ResponseWriter); ok {
		w = connWriter{w, conn}
	}
	if isMounted(q) {
		route.Fail = func(q *web.Request, err error) { failMounted(q.W, q.Request, err) }
	}
	route.Run(r.node, w, q)
}

func (r *Replica) serveCall(q *web.Request) (err error) {
	c := machine.Call{Name: q.PathValue("name")}
	op, known := r.ops[c.Name]
	level, err := server.ParseLevel(q.Params.Get("consistency"))
	switch command := known && !op.Read; {
	case err != nil:
		return web.BadRequest(err.Error())
	case command && q.Method != http.MethodPost:
		q.W.Header().Set("Allow", http.MethodPost)
		return node.NewError("wrong_method", c.Name+" is a command, so it needs POST")
	case command && q.Params.Has("consistency"):
		return web.BadRequest(c.Name + " is a command, and only a query has a consistency")
	case command && q.Params.Has("wait"):
		return web.BadRequest(c.Name + " is a command, and only a query can wait")
	case q.Params.Has("tag") && !q.Params.Has("wait"):
		return web.BadRequest("tag needs wait, such as wait=30s")
	}
	maxAge := server.AgeUnknown
	if q.Params.Has("max_age") {
		if maxAge, err = time.ParseDuration(q.Params.Get("max_age")); err != nil || level != server.Stale {
			return web.BadRequest("max_age must be a duration, such as 2s, and needs consistency=stale")
		}
	}
	c.Session, c.Serial, err = q.Session()
	if err != nil {
		return err
	}
	if c.Session != 0 && known && !op.Read {
		c.User, err = r.sessionUser(q.Request)
		if err != nil {
			return err
		}
	}
	limit := int64(machine.BytesMax)
	if q.Params.Has("wait") {
		limit = waitBytesMax
	}
	if q.Method == http.MethodPost {
		c.Argument, err = q.ReadBody(limit)
		if err != nil {
			return err
		}
	}
	execute := func(ctx context.Context) (server.Result, error) {
		result, err := r.execute(ctx, &c, level, &q.Share)
		if result.Age > maxAge {
			return r.execute(ctx, &c, server.Linearizable, &q.Share)
		}
		return result, err
	}
	var result answer
	changed := true
	switch {
	case q.Params.Has("wait"):
		result, changed, err = r.serveWait(q, &c, execute)
	case known && op.Read:
		result, err = answerOf(execute(q.Context()))
	default:
		result.Result, err = execute(q.Context())
	}
	if err != nil {
		return withWraps(q.W, err)
	}
	r.admin.NameCluster(q.W)
	head := q.W.Header()
	head.Set("Index", strconv.FormatUint(uint64(result.Index), 10))
	if op.Read {
		head.Set(tagHeader, result.tag)
	}
	if result.Level == server.Stale {
		head.Set("Age-Ms", strconv.FormatInt(int64((result.Age-1)/time.Millisecond)+1, 10))
	}
	if _, leader := server.SplitAddress(result.Forwarded); leader != "" && !isMounted(q.Request) {
		head.Set("Leader", leader)
	}
	if !changed {
		q.W.WriteHeader(http.StatusNoContent)
		return nil
	} else if result.rejection != nil {
		return withWraps(q.W, result.rejection)
	}
	r.writeResult(q.W, q.Header.Get("Accept"), result.Reply)
	return nil
}

// withWraps sets the header that belongs to an error, and returns the error.
func withWraps(w http.ResponseWriter, err error) error {
	if e, ok := errors.AsType[*node.Error](err); ok && e.Wraps != "" {
		w.Header().Set(wrapsHeader, e.Wraps)
	}
	return err
}

func (r *Replica) serveRegister(q *web.Request) error {
	user, err := r.sessionUser(q.Request)
	if err != nil {
		return err
	}
	session, err := r.register(q.Context(), user)
	if err == nil {
		r.admin.NameCluster(q.W)
		web.WriteJSON(q.W, http.StatusOK, registered{session})
	}
	return err
}

// WriteError responds to a request of your own route with an error of [Op.Call], in the form of the other routes: JSON
// with a code, a message, and whether the request may have taken effect.
func WriteError(w http.ResponseWriter, err error) { web.WriteError(w, responseOf(err)) }

// responseOf converts an error of Op.Call, or of the service's own code.
func responseOf(err error) *node.Error {
	refused, _ := errors.AsType[*failover.Error](err)
	switch rejection, _ := errors.AsType[*Rejection](err); {
	case errors.Is(err, ErrUnknown):
		return node.WithStatus(&node.Error{Code: "unknown", Message: err.Error(), Applied: node.Unknown},
			http.StatusGatewayTimeout)
	case refused != nil && rejection == nil:
		return node.WithStatus(node.NewError(refused.Code, refused.Message), refused.Status)
	case rejection != nil:
		e := rejection.response()
		e.Message = err.Error()
		return e
	}
	return node.WithStatus(&node.Error{Code: "failed", Message: err.Error(), Applied: node.Unknown},
		http.StatusInternalServerError)
}
