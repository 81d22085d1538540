package kvload

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/serversim"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/verify/caller"
)

// httpRequest is a request as curl would make it: at any member, and without a library's retries.
type httpRequest struct {
	method, path, body string
	header             []string // names and values in turn
}

// with returns the request with another parameter.
func (q httpRequest) with(name, value string) httpRequest {
	separator := "?"
	if strings.Contains(q.path, "?") {
		separator = "&"
	}
	q.path += separator + name + "=" + url.QueryEscape(value)
	return q
}

func (q httpRequest) inSession(session, serial uint64) httpRequest {
	q.header = append(slices.Clone(q.header), "Session", fmt.Sprint(session), "Serial", fmt.Sprint(serial))
	return q
}

// send makes one attempt at the user's slot.
func (u *user) send(q httpRequest) (*caller.Response, error) {
	ctx, cancel := u.WithTimeout()
	defer cancel()
	return u.sendWithin(ctx, q)
}

func (u *user) sendWithin(ctx context.Context, q httpRequest) (*caller.Response, error) {
	return u.Send(ctx, u.slot, q.method, q.path, q.body, q.header...)
}

// fields are those of the JSON bodies of the store's routes.
type fields struct {
	Code                         string
	Version, Count, Session, Txn uint64
	Number                       int64
	Value                        kv.Text
	More                         bool
	Next                         string
	Items                        []struct {
		Key, Value kv.Text
		Version    uint64
	}
}

func fieldsOf(r *caller.Response) (f fields) {
	if r != nil {
		_ = json.Unmarshal([]byte(r.Body), &f) // other bodies have none
	}
	return f
}

// statuses are the error codes that stand for a reply of the store.
var statuses = map[string]kv.Status{"not_found": kv.StatusNotFound, "conflict": kv.StatusConflict, "not_a_number": kv.StatusNotNumber,
	"overflow": kv.StatusOverflow, "bad_request": kv.StatusBadCommand, "too_large": kv.StatusTooLarge, "quota_exceeded": kv.StatusFull,
	"serial_reused": kv.StatusSerialReused}

const binaryPath = "/v1/command"

// exchange sends the request for a command. It returns what commandCall.reply does, and the response or nil.
func (u *user) exchange(ctx context.Context, c *commandCall, q httpRequest) (string, *caller.Response) {
	c.client = "an HTTP client of " + serversim.ClientAddress(u.slot)
	c.what = fmt.Sprintf("%s %.80s %v: %s", q.method, q.path, q.header, describeCommand(&c.command))
	r, err := u.sendWithin(ctx, q)
	if err != nil {
		c.finish(unknown, err.Error())
		return "", nil
	}

	result := u.finishResponse(c, q, r)
	if result == "" {
		return "", r
	}
	if strings.Contains(q.path, "consistency=stale") {
		c.allowAge(r.Milliseconds("Age-Ms", math.MaxInt64)) // it has none if max_age has made it linearizable
	}
	index, err := strconv.ParseUint(r.Header.Get("Index"), 10, 64)
	if err == nil {
		c.pin(index, !slices.Contains(q.header, "Session"))
	}
	if !c.writes && c.got.Status == kv.StatusOK && c.command.Op == kv.OpGet {
		c.lives = r.Milliseconds("Ttl-Ms", math.MaxInt64)
	}
	return result, r
}

// finishResponse translates a response back into a reply of the store. It returns what commandCall.reply does.
func (u *user) finishResponse(c *commandCall, q httpRequest, r *caller.Response) string {
	f := fieldsOf(r)
	got := &kv.Reply{Status: kv.StatusOK, Version: f.Version, Value: f.Value, Number: f.Number, Count: f.Count, More: f.More}
	for _, item := range f.Items {
		got.Items = append(got.Items, kv.Item{Key: item.Key, Value: item.Value, Version: item.Version})
	}
	tag, _ := strconv.ParseUint(strings.Trim(r.Header.Get("ETag"), `"`), 10, 64) // zero if there is none

	outcome, text := caller.OfHTTP(r, nil)
	switch {
	case r.Status == http.StatusOK && strings.HasPrefix(q.path, binaryPath):
		err := kv.DecodeReply([]byte(r.Body), got)
		if err != nil {
			c.fail(plan.TruthfulAnswers, "the reply cannot be decoded: "+text)
		}
		c.project = nil
	case c.command.Op == kv.OpGet && (r.Status == http.StatusOK || r.Status == http.StatusNotModified):
		got = &kv.Reply{Status: kv.StatusOK, Version: tag, Value: []byte(r.Body), More: r.Status == http.StatusNotModified}
	case r.Status == http.StatusOK:
		if tag != 0 && tag != got.Version {
			c.fail(plan.TruthfulAnswers, fmt.Sprint("its ETag is ", tag, " and its body ", text))
		}
	case outcome == refused && statuses[f.Code] != 0 && !(f.Code == "too_large" && u.mayRefuseSize()):
		got.Status = statuses[f.Code]
	default:
		c.finish(outcome, text)
		return ""
	}
	return c.reply(got)
}

// asInJSON removes from a reply what the JSON routes do not show.
func asInJSON(r *kv.Reply) {
	r.Deadline = 0
	r.Failed = 0
	for i := range r.Items {
		r.Items[i].Deadline = 0
	}
	if r.Status == kv.StatusReplyTooLarge {
		r.Status = kv.StatusTooLarge
	}
}

func withoutValues(r *kv.Reply) {
	for i, item := range r.Items {
		r.Items[i] = kv.Item{Key: item.Key, Version: item.Version}
	}
}

// binary returns the request for any command.
func (u *user) binary(c *commandCall) httpRequest {
	c.precondition = nil
	return httpRequest{method: http.MethodPost, path: binaryPath, body: string(kv.AppendCommand(nil, &c.command))}
}

// translate returns the request for a command on the route that is meant for it, if there is one.
func (u *user) translate(c *commandCall) httpRequest {
	command := &c.command
	c.project = asInJSON
	if command.Check() == nil && (u.oneIn(10) || !hasRoute(command)) {
		return u.binary(c)
	}

	q := httpRequest{method: http.MethodPost, path: "/v1/kv/" + url.PathEscape(string(command.Key))}
	switch command.Op {
	case kv.OpGet:
		q.method = http.MethodGet
	case kv.OpPut, kv.OpPutIfAbsent, kv.OpCompareAndSet:
		q.method = http.MethodPut
		q.body = string(command.Value)
		if command.Op == kv.OpCompareAndSet && command.Version != 0 {
			q.header = []string{"If-Match", fmt.Sprintf(`"%d"`, command.Version)}
		} else if command.Op != kv.OpPut {
			q.header = []string{"If-None-Match", "*"}
		}
		if command.TTL != 0 {
			q = q.with("ttl", u.ttlText(command.TTL))
		}
	case kv.OpDelete:
		q.method = http.MethodDelete
	case kv.OpAppend:
		q.path += "?append"
		q.body = string(command.Value)
	case kv.OpIncrement:
		q = q.with("increment", fmt.Sprint(command.Delta))
	case kv.OpExpire:
		q = q.with("ttl", u.ttlText(command.TTL))
	case kv.OpDeleteRange:
		q = httpRequest{method: http.MethodDelete, path: "/v1/scan?all"}.with("start", string(command.Key)).with("end", string(command.End))
	case kv.OpScan, kv.OpScanPrefix:
		q = scanRequest(command)
	case kv.OpTxn:
		q.path = "/v1/txn"
		q.body = u.transactionJSON(command)
	}
	if c.writes && u.oneIn(12) {
		q.header = append(q.header, "Forward", "no")
	}
	return q
}

// hasRoute reports whether a route other than the binary one can express a command.
func hasRoute(c *kv.Command) bool {
	special := func(w kv.TxnWrite) bool { return w.TTL == kv.KeepTTL || w.When != kv.ExpireAlways }
	return !special(kv.TxnWrite{TTL: c.TTL, When: c.When}) && !slices.ContainsFunc(c.Writes, special) && !c.Revision && !c.Wide &&
		!slices.ContainsFunc(c.Conditions, func(c kv.Condition) bool { return c.Kind == kv.ConditionAbsentSince })
}

func (u *user) ttlText(ttl uint64) string {
	if ttl == 0 {
		return "never"
	}
	return u.lifeOf(ttl).String()
}

func scanRequest(c *kv.Command) httpRequest {
	q := httpRequest{method: http.MethodGet, path: fmt.Sprint("/v1/scan?limit=", c.Limit)}
	if c.Reverse {
		q.path += "&reverse"
	}
	if c.Op == kv.OpScanPrefix {
		return q.with("prefix", string(c.Key))
	}
	return q.with("start", string(c.Key)).with("end", string(c.End))
}

func asJSON(data []byte) string {
	text, _ := json.Marshal(kv.Text(data)) // any bytes can be encoded
	return string(text)
}

func (u *user) transactionJSON(c *kv.Command) string {
	var conditions, reads, writes []string
	for _, condition := range c.Conditions {
		text := fmt.Sprint(`"exists":`, condition.Kind == kv.ConditionExists)
		switch condition.Kind {
		case kv.ConditionVersion:
			text = fmt.Sprint(`"version":`, condition.Version)
		case kv.ConditionValue:
			text = `"value":` + asJSON(condition.Value)
		}
		conditions = append(conditions, fmt.Sprintf(`{"key":%s,%s}`, asJSON(condition.Key), text))
	}
	for _, key := range c.Reads {
		reads = append(reads, asJSON(key))
	}
	for _, w := range c.Writes {
		text := map[kv.Op]string{kv.OpPut: `,"put":` + asJSON(w.Value), kv.OpAppend: `,"append":` + asJSON(w.Value),
			kv.OpIncrement: fmt.Sprint(`,"increment":`, w.Delta), kv.OpDelete: `,"delete":true`}[w.Op]
		if w.TTL != 0 || w.Op == kv.OpExpire {
			text += fmt.Sprintf(`,"ttl":%q`, u.ttlText(w.TTL))
		}
		writes = append(writes, fmt.Sprintf(`{"key":%s%s}`, asJSON(w.Key), text))
	}
	return fmt.Sprintf(`{"if":[%s],"read":[%s],"write":[%s]}`, strings.Join(conditions, ","), strings.Join(reads, ","), strings.Join(writes, ","))
}

// call is exchange with any timeout.
func (u *user) call(c *commandCall, q httpRequest) (string, *caller.Response) {
	ctx, cancel := u.WithTimeout()
	defer cancel()
	return u.exchange(ctx, c, q)
}

func (u *user) httpWrite() {
	c := u.beginCommand("", u.writeCommand())
	u.call(c, u.translate(c))
}

// entityTags returns a value for If-Match or If-None-Match, and a function that reports whether it matches a version.
func (u *user) entityTags(key []byte) (string, func(uint64) bool) {
	if u.oneIn(4) {
		return "*", func(version uint64) bool { return version != 0 }
	}
	var versions []uint64
	var tags []string
	for range pick(u.Random, 1, 1, 2, 3) {
		version := max(u.recent(string(key)).Version, 1)
		versions = append(versions, version)
		tags = append(tags, fmt.Sprintf(pick(u.Random, `"%d"`, `"%d"`, "%d"), version))
	}
	return strings.Join(tags, ", "), func(version uint64) bool { return slices.Contains(versions, version) }
}

// conditionalWrite puts or deletes a key under If-Match.
func (u *user) conditionalWrite() {
	key := []byte(u.key())
	write := kv.TxnWrite{Op: kv.OpDelete, Key: key}
	q := httpRequest{method: http.MethodDelete, path: "/v1/kv/" + url.PathEscape(string(key))}
	if u.oneIn(2) {
		write = kv.TxnWrite{Op: kv.OpPut, Key: key, Value: []byte(u.value()), TTL: u.ttl()}
		q.method = http.MethodPut
		q.body = string(write.Value)
	}
	if write.TTL != 0 {
		q = q.with("ttl", u.ttlText(write.TTL))
	}
	tags, matches := u.entityTags(key)
	q.header = []string{"If-Match", tags}
	u.think()

	c := u.beginCommand("", kv.Command{Op: kv.OpTxn, Writes: []kv.TxnWrite{write}})
	c.project = asInJSON
	c.precondition = func(t *trial) *kv.Reply {
		current := t.get(string(key))
		if matches(current.Version) {
			return nil
		}
		return &kv.Reply{Status: kv.StatusConflict, Version: current.Version, Value: current.Value}
	}
	u.call(c, q)
}

// httpRead reads at any consistency. It follows the pages of a scan.
func (u *user) httpRead() {
	c := u.beginCommand("", u.readCommand())
	q := u.translate(c)
	if q.method == http.MethodGet && c.command.Op == kv.OpGet && u.oneIn(3) {
		q = u.conditionalRead(c, q)
	}

	if strings.HasPrefix(q.path, "/v1/scan") && u.oneIn(4) {
		q.path += "&keys"
		c.project = withoutValues
	}

	level := pick(u.Random, "", "", "linearizable", "lease", "stale", "stale")
	if level != "" {
		q = q.with("consistency", level)
	}
	ageMax := time.Duration(math.MaxInt64)
	if level == "stale" && u.oneIn(2) {
		ageMax = plan.LogScale(u.Random.Float64(), u.tick, 4*u.world.Plan.ElectionTimeout()).Truncate(time.Millisecond)
		q = q.with("max_age", ageMax.String())
	}

	for {
		result, r := u.call(c, q)
		if result != "" && r.Milliseconds("Age-Ms", math.MaxInt64) > ageMax {
			c.fail(plan.TimeBounds, "its state is older than max_age: "+r.Header.Get("Age-Ms"))
		}
		if result == "" || c.project == nil || len(c.got.Items) == 0 || !c.got.More {
			return
		}
		q.path = fieldsOf(r).Next
		previous := c
		c = u.beginCommand("", nextPage(c.command, c.got.Items[len(c.got.Items)-1].Key))
		c.project = previous.project
	}
}

// nextPage returns the scan that continues another after its last key.
func nextPage(c kv.Command, last []byte) kv.Command {
	if c.Op == kv.OpScanPrefix {
		c.Op = kv.OpScan
		c.End = kv.PrefixEnd(c.Key)
	}
	if c.Reverse {
		c.End = last
	} else {
		c.Key = kv.NextKey(last)
	}
	return c
}

// conditionalRead adds a condition to a GET, and may make it a HEAD. In its reply, More stands for the status 304.
func (u *user) conditionalRead(c *commandCall, q httpRequest) httpRequest {
	name := pick(u.Random, "If-Match", "If-None-Match")
	tags, matches := u.entityTags(c.command.Key)
	q.header = []string{name, tags}
	q.method = pick(u.Random, http.MethodGet, http.MethodGet, http.MethodHead)
	c.project = func(want *kv.Reply) {
		asInJSON(want)
		found := want.Status == kv.StatusOK
		if found && name == "If-Match" && !matches(want.Version) {
			want.Status = kv.StatusConflict
		}
		want.More = found && name == "If-None-Match" && matches(want.Version)
		if want.Status == kv.StatusConflict || want.More || q.method == http.MethodHead {
			want.Value = nil
		}
	}
	return q
}

// httpSession writes in a session, with commands or with interactive transactions that it builds again for each attempt.
func (u *user) httpSession() {
	r := u.begin("POST /v1/sessions", false, nil)
	response, err := u.send(httpRequest{method: http.MethodPost, path: "/v1/sessions"})
	outcome, _ := caller.OfHTTP(response, err)
	session := fieldsOf(response).Session
	if !u.opened(r, outcome, session) {
		return
	}

	draw := func(fresh bool) (*request, attempt) {
		c := u.beginCommand("", u.sessionCommand(fresh))
		q := u.translate(c)
		interactive := c.command.Op == kv.OpPut && c.command.TTL != kv.KeepTTL && u.oneIn(3)
		return c.request, func(session, serial uint64) string {
			if interactive {
				path, ok := u.openTransaction()
				if !ok || !u.buffer(path, kv.TxnWrite{Op: kv.OpPut, Key: c.command.Key, Value: c.command.Value, TTL: c.command.TTL}) {
					c.finish(refused, "it was never committed")
					return ""
				}
				q = httpRequest{method: http.MethodPost, path: path}
			}
			result, _ := u.call(c, q.inSession(session, serial))
			return result
		}
	}
	u.useSession(session, draw, func() bool {
		return u.succeeds(httpRequest{method: http.MethodDelete, path: fmt.Sprint("/v1/sessions/", session)})
	})
}

func (u *user) succeeds(q httpRequest) bool {
	outcome, _ := caller.OfHTTP(u.send(q))
	return outcome == acknowledged
}

// openTransaction returns the path of a new interactive transaction.
func (u *user) openTransaction() (path string, ok bool) {
	r, err := u.send(httpRequest{method: http.MethodPost, path: "/v1/txns"})
	return fmt.Sprint("/v1/txns/", fieldsOf(r).Txn), err == nil && r.Status == http.StatusOK
}

// buffer adds a put or a delete to an interactive transaction.
func (u *user) buffer(path string, w kv.TxnWrite) bool {
	q := httpRequest{method: http.MethodDelete, path: path + "/kv/" + url.PathEscape(string(w.Key))}
	if w.Op == kv.OpPut {
		q.method = http.MethodPut
		q.body = string(w.Value)
	}
	if w.TTL != 0 {
		q = q.with("ttl", u.ttlText(w.TTL))
	}
	return u.succeeds(q)
}

// httpTransaction reads and writes in an interactive transaction, which it may abort. If that commits, its reads must still hold.
func (u *user) httpTransaction() {
	path, ok := u.openTransaction()
	var writes []kv.TxnWrite // the last of each key
	var premises []func(*trial)
	for steps := 2 + u.Random.IntN(3); ok && steps > 0; steps-- {
		key := u.key()
		own := slices.IndexFunc(writes, func(w kv.TxnWrite) bool { return string(w.Key) == key })
		if len(premises) > 0 && !u.oneIn(3) {
			w := kv.TxnWrite{Op: kv.OpDelete, Key: []byte(key)}
			if !u.oneIn(3) {
				w = kv.TxnWrite{Op: kv.OpPut, Key: w.Key, Value: []byte(u.value()), TTL: u.ttl()}
			}
			writes = append(slices.DeleteFunc(writes, func(other kv.TxnWrite) bool { return string(other.Key) == key }), w)
			ok = u.buffer(path, w)
			continue
		}

		r, err := u.send(httpRequest{method: http.MethodGet, path: path + "/kv/" + url.PathEscape(key)})
		exists := err == nil && r.Status == http.StatusOK
		ok = exists || (err == nil && fieldsOf(r).Code == "not_found")
		since := u.position()
		sees := func(value []byte, found bool) bool { return exists == found && (!exists || r.Body == string(value)) }
		premises = append(premises, func(t *trial) {
			if own < 0 {
				current := t.get(key)
				t.require(sees(current.Value, current.Version != 0), "the transaction has read %.40s from %.40q", r, key)
				t.requireUnchanged(key, since)
			}
		})
		if ok && own >= 0 && !sees(writes[own].Value, writes[own].Op == kv.OpPut) {
			u.world.Fail(plan.TruthfulAnswers, fmt.Sprintf("a transaction has written %.40q, and reads %.40s", writes[own].Value, r))
		}
	}
	if !ok {
		return
	}
	u.think()
	aborted := u.oneIn(8) && u.succeeds(httpRequest{method: http.MethodDelete, path: path})

	c := u.beginCommand("", kv.Command{Op: kv.OpTxn, Writes: writes})
	c.project = asInJSON
	c.precondition = func(t *trial) *kv.Reply {
		for _, premise := range premises {
			premise(t)
		}
		return nil
	}
	u.call(c, httpRequest{method: http.MethodPost, path: path})
	if c.got != nil && c.got.Status == kv.StatusConflict { // it may also be due to a write that has left no trace
		c.outcome = refused
	}
	if aborted {
		c.forbid("it was aborted")
	}
}

// position returns that of the latest state of the user's cluster.
func (u *user) position() int {
	u.mu.Lock()
	defer u.mu.Unlock()
	return len(u.history.states) - 1
}
