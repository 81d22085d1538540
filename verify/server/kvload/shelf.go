package kvload

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/internal/serversim"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/respclient"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/verify/caller"
)

// A shelf is a few keys that only one client uses, so that a store of its own predicts every reply and every value. That
// allows any command, on any protocol. After a request with an unknown outcome, the client moves to a new shelf.
type shelf struct {
	*user
	client   *goClient
	prefix   string
	keys     []string // sorted
	model    *kv.Machine
	version  uint32            // the cluster version of the model
	ttls     int               // see anyTTL
	versions map[string]uint64 // in the cluster, not in the model
}

// shelfTTL is so long that no key on a shelf expires.
const shelfTTL = 1000 * time.Hour

// ticks returns shelfTTL in ticks.
func (s *shelf) ticks() uint64 {
	return uint64(shelfTTL / cmp.Or(s.world.Plan.Options.Tick, serversim.DefaultTick))
}

// slack returns by how many ticks the time that a key has left may differ from shelfTTL.
func (s *shelf) slack() uint64 { return s.ticks() / 1000 }

// shelfRequests returns the requests of a client that works on shelves.
func (c *goClient) shelfRequests() func(*user) {
	var s *shelf
	return func(u *user) {
		if s == nil {
			u.mu.Lock()
			u.shelves++
			prefix := u.key(shelved, u.shelves) + ":"
			u.mu.Unlock()
			s = &shelf{user: u, client: c, prefix: prefix, model: kv.New(kv.DefaultLimits())}
			s.keys = s.drawKeys()
			_, s.version = s.model.Versions()
			s.model.Apply(1, 0, s.model.UpgradeCommand(s.version, 1), nil)
		}
		if !s.request() {
			s = nil
		}
	}
}

// request makes a request, compares the shelf with its model, and reports whether the shelf remains usable.
func (s *shelf) request() bool {
	ctx, cancel := context.WithTimeout(s.world.Context(), 2*time.Second)
	defer cancel()
	var story string
	var written kv.Item
	known := false
	switch s.Random.IntN(6) {
	case 0:
		story, written, known = s.perform(ctx, s.newTask(), s.throughClient)
	case 1:
		story, written, known = s.perform(ctx, s.newTask(), s.throughHTTP)
	case 2:
		story, written, known = s.perform(ctx, s.generate(), s.throughServer)
	case 3:
		story, known = s.throughOtherRoutes(ctx)
	default:
		story, known = s.throughRedis()
	}
	return known && s.compare(ctx, story, written)
}

func (s *shelf) fail(story, what string) {
	if !s.history.cluster.Ended() {
		s.world.Fail(plan.TruthfulAnswers, fmt.Sprintf("no other client uses the keys %q\n%s\n%s", s.keys, story, what))
	}
}

// predict executes a command on a model.
func predict(model *kv.Machine, c kv.Command) (r kv.Reply) {
	_ = kv.DecodeReply(model.Apply(model.Index()+1, 0, kv.AppendCommand(nil, &c), nil), &r) // it is the model's own
	return r
}

// summary returns the parts of a reply that all protocols report, and that do not depend on other clients.
func summary(op kv.Op, r *kv.Reply) string {
	text := r.Status.String()
	switch {
	case r.Status != kv.StatusOK:
	case op == kv.OpGet:
		text += " " + string(r.Value)
	default:
		text += fmt.Sprint(" number=", r.Number, " count=", r.Count, " more=", r.More)
		for _, item := range r.Items {
			text += fmt.Sprintf(" %s=%s", item.Key, item.Value)
		}
	}
	return text
}

// perform sends a task. It returns what has happened, the key that was written with the version in the answer, and
// whether the outcome is known. send returns acknowledged if the store has replied, whatever the status.
func (s *shelf) perform(ctx context.Context, t task, send func(context.Context, *task) (kv.Reply, caller.Outcome, string)) (
	story string, written kv.Item, known bool) {
	got, o, request := send(ctx, &t)
	story = fmt.Sprintf("%s, until %.3f s", request, s.world.Now().Seconds())
	if o != acknowledged || got.Status == kv.StatusFull {
		return story, written, o != unknown
	}
	want := predict(s.model, t.modelled)
	if got, want := summary(t.Op, &got), summary(t.Op, &want); got != want {
		s.fail(story, fmt.Sprintf("the reply is %q instead of %q", got, want))
	}
	if got.Status == kv.StatusOK && t.versioned {
		written = kv.Item{Key: t.Key, Version: got.Version}
	}
	return story, written, true
}

// compare reads the shelf at a random member, and reports whether that has succeeded.
func (s *shelf) compare(ctx context.Context, story string, written kv.Item) bool {
	scan := kv.Command{Op: kv.OpScanPrefix, Key: []byte(s.prefix)}
	p := s.anyProcess()
	if p == nil {
		return false
	}
	var got kv.Reply
	result, err := p.Server.Read(ctx, kv.AppendCommand(nil, &scan), server.Linearizable)
	if err != nil || !p.Alive() || kv.DecodeReply(result.Reply, &got) != nil {
		return false
	}
	want := predict(s.model, scan)
	if got, want := summary(scan.Op, &got), summary(scan.Op, &want); got != want {
		s.fail(story, fmt.Sprintf("afterwards, %v has %q instead of %q", p, got, want))
		return false
	}
	s.versions = map[string]uint64{}
	for i, item := range got.Items {
		s.versions[string(item.Key)] = item.Version
		if left := item.Deadline - result.Time; (item.Deadline == 0) != (want.Items[i].Deadline == 0) ||
			(item.Deadline != 0 && (left < s.ticks()-s.slack() || left > s.ticks()+s.slack())) {
			s.fail(story, fmt.Sprintf("afterwards, %s has the deadline %d at log time %d, and should have a TTL of %d",
				item.Key, item.Deadline, result.Time, want.Items[i].Deadline))
		}
	}
	if version := s.versions[string(written.Key)]; version != written.Version {
		s.fail(story, fmt.Sprintf("the answer has the version %d, and the key %d", written.Version, version))
	}
	return true
}

func (s *shelf) throughClient(ctx context.Context, t *task) (r kv.Reply, o caller.Outcome, request string) {
	var err error
	switch key := string(t.Key); {
	case t.Op == kv.OpGet:
		r.Value, r.Version, err = s.client.Get(ctx, key)
	case t.Op == kv.OpPut && t.TTL == 0:
		r.Version, err = s.client.Put(ctx, key, t.Value)
	case t.Op == kv.OpPut:
		r.Version, err = s.client.PutFor(ctx, key, t.Value, shelfTTL)
	case t.Op == kv.OpCompareAndSet:
		r.Version, err = s.client.PutIf(ctx, key, t.Value, t.Version)
	case t.Op == kv.OpDelete:
		err = s.client.Delete(ctx, key)
	case t.Op == kv.OpIncrement:
		r.Number, err = s.client.Increment(ctx, key, t.Delta)
	case t.Op == kv.OpExpire:
		err = s.client.Expire(ctx, key, shelfTTL*time.Duration(min(t.TTL, 1)))
	default:
		var reply client.Reply
		if reply, err = s.client.Do(ctx, &t.Command); err == nil {
			r, err = reply.Reply, reply.Err()
		}
	}
	request = fmt.Sprintf("the Go client sends the equivalent of %s %s %s: error %v", t.method, t.path, t.body, err)
	switch failure, _ := errors.AsType[*client.StatusError](err); {
	case errors.Is(err, client.ErrUnknown):
		return r, unknown, request
	case failure != nil:
		return failure.Reply, acknowledged, request
	case err != nil:
		s.checkValid(request, err)
		return r, refused, request
	}
	r.Status = kv.StatusOK
	return r, acknowledged, request
}

// statuses are the error codes of HTTP that stand for a reply of the store.
var statuses = map[string]kv.Status{"not_found": kv.StatusNotFound, "conflict": kv.StatusConflict,
	"not_a_number": kv.StatusNotNumber, "overflow": kv.StatusOverflow, "bad_request": kv.StatusBadCommand, "too_large": kv.StatusTooLarge}

func (s *shelf) throughHTTP(ctx context.Context, t *task) (r kv.Reply, o caller.Outcome, request string) {
	answer, err := s.Send(ctx, s.Slot(), t.method, t.path, t.body, t.header...)
	o, text := caller.OfHTTP(answer, err)
	request = fmt.Sprintf("%s %s %s %v: %s", t.method, t.path, t.body, t.header, text)
	if o == refused {
		r.Status = statuses[fieldsOf(answer).Code]
		if r.Status != 0 {
			o = acknowledged
		}
	} else if o == acknowledged {
		var fields struct {
			Number         int64
			Count, Version uint64
		}
		_ = json.Unmarshal([]byte(answer.Body), &fields) // a value has none
		r = kv.Reply{Status: kv.StatusOK, Value: []byte(answer.Body), Number: fields.Number, Count: fields.Count, Version: fields.Version}
		r.Items, r.More = itemsOf(answer)
		if t.method == http.MethodGet {
			_, _ = fmt.Sscanf(answer.Header.Get("ETag"), `"%d"`, &r.Version) // a scan has none
		}
	}
	return r, o, request
}

// throughOtherRoutes makes a write with the routes of riot, or in an interactive transaction.
func (s *shelf) throughOtherRoutes(ctx context.Context) (story string, known bool) {
	key, slot := s.anyKey(), s.Slot()
	riot := "/riot?key=" + url.QueryEscape(key)
	write := kv.Command{Op: kv.OpDelete, Key: []byte(key)}
	var last caller.Outcome
	send := func(method, path, body string) (*caller.Response, bool) {
		r, err := s.Send(ctx, slot, method, path, body)
		o, answer := caller.OfHTTP(r, err)
		story += fmt.Sprintf("%s %s %q: %s\n", method, path, body, answer)
		last = o
		return r, o == acknowledged
	}

	switch s.Random.IntN(4) {
	case 0:
		if r, ok := send(http.MethodGet, riot, ""); ok && r.Body != string(s.held(key).Value) {
			s.fail(story, fmt.Sprintf("the value is %q", s.held(key).Value))
		}
		r, ok := send(http.MethodHead, "/v1/kv/"+url.PathEscape(key), "")
		if ok && r.Header.Get("ETag") != fmt.Sprintf(`"%d"`, s.versions[key]) {
			s.fail(story, fmt.Sprintf("the version is %d, and the ETag %s", s.versions[key], r.Header.Get("ETag")))
		}
		return story, true
	case 1:
		write.Op = kv.OpPut
		write.Value = []byte("r" + s.anyValue()) // riot refuses an empty value
		send(http.MethodPost, riot, string(write.Value))
	case 2:
		send(http.MethodDelete, riot, "")
	default:
		opened, ok := send(http.MethodPost, "/v1/txns", "")
		if !ok {
			return story, true
		}
		txn := fmt.Sprint("/v1/txns/", fieldsOf(opened).Txn)
		if _, ok := send(http.MethodDelete, txn+"/kv/"+url.PathEscape(key), ""); !ok {
			return story, true
		}
		send(http.MethodPost, txn, "")
	}
	if last == acknowledged {
		predict(s.model, write)
	}
	return story, last != unknown
}

// throughRedis sends a pipeline, which may be wrapped in a transaction.
func (s *shelf) throughRedis() (story string, known bool) {
	if !s.Redis.Connected() && s.Redis.Connect() != nil {
		return "", true
	}
	length := 1 + s.Random.IntN(6)
	if s.world.Plan.Dense {
		length *= 4
	}
	before := s.model.Clone()
	var commands [][]string
	var want []string
	for range length {
		command, reply := s.newRedisCommand()
		commands, want = append(commands, command), append(want, reply)
	}
	switch form := s.Random.IntN(8); form {
	case 0, 1:
		all := fmt.Sprint("*", length, " ", strings.Join(want, " "))
		commands = slices.Concat([][]string{{"MULTI"}}, commands, [][]string{{"EXEC"}})
		want = slices.Concat([]string{"+OK"}, slices.Repeat([]string{"+QUEUED"}, length), []string{all})
		if form == 0 && length%2 == 0 {
			commands[length+1], want[length+1], s.model = words("DISCARD"), "+OK", before
		}
	case 2, 3:
		commands = slices.Concat([][]string{{"BEGIN"}}, commands, [][]string{{"COMMIT"}})
		want = slices.Concat([]string{"+OK"}, want, []string{"+OK"})
		if form == 2 && length%2 == 0 {
			commands[length+1], s.model = words("ROLLBACK"), before
		}
	case 4:
		if s.world.Plan.OldVersion == 0 && !s.cramped() {
			command, reply := s.wideCommand()
			commands, want = append(commands, command), append(want, reply)
		}
	}

	var request []byte
	for _, command := range commands {
		request = respclient.Append(request, command...)
	}
	got := s.Redis.Exchange(request, len(commands))
	story = fmt.Sprintf("%s sends %q, until %.3f s: %q", s.Name, commands, s.world.Now().Seconds(), got)
	for i := range got {
		if got[i] == want[i] {
			continue
		}
		if !mayAnswerValidCommand(s.world.Plan, got[i]) {
			s.fail(story, fmt.Sprintf("the reply to %q is %q instead of %q", commands[i], got[i], want[i]))
		}
		s.Redis.Close()
		s.model = before

		// If all was queued, the last reply speaks for the whole transaction.
		if name := commands[i][0]; name == "EXEC" || name == "COMMIT" {
			got = got[i:]
		}
		return story, !slices.ContainsFunc(got, mayHaveEffect)
	}
	return story, true
}

// mayHaveEffect reports whether a Redis reply is anything but an error that refuses its command.
func mayHaveEffect(reply string) bool {
	o, _ := caller.OfRedis(reply)
	return o != refused || !strings.HasPrefix(reply, "-")
}
