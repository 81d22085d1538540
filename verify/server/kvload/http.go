package kvload

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/serversim"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/verify/caller"
)

// fields are those of a JSON body that the clients look at.
type fields struct {
	Code, Applied                string
	Version, Session, Txn, Index uint64
}

func fieldsOf(r *caller.Response) (f fields) {
	_ = json.Unmarshal([]byte(r.Body), &f) // other bodies have none
	return f
}

func (u *user) httpWrite(ctx context.Context, slot int, w *write, method, path, body string, header ...string) {
	r, err := u.Send(ctx, slot, method, path, body, header...)
	o, answer := caller.OfHTTP(r, err)
	w.overQuota = o == refused && fieldsOf(r).Code == quotaCode
	if o == acknowledged {
		w.version = fieldsOf(r).Version
		w.index, _ = strconv.ParseUint(r.Header.Get("Index"), 10, 64)
	}
	u.finish(w, o, answer)
}

func (u *user) httpRead(ctx context.Context, slot int, key, query string) error {
	_, err := u.httpGet(ctx, slot, "/v1", key, query)
	return err
}

// httpGet reads a key below a path, with a query such as "?consistency=stale".
func (u *user) httpGet(ctx context.Context, slot int, path, key, query string) (*read, error) {
	get := &read{request: u.begin(), key: key}
	r, err := u.Send(ctx, slot, http.MethodGet, path+"/kv/"+key+query, "")
	if err != nil {
		return nil, err
	}
	if r.Status != http.StatusOK {
		if fieldsOf(r).Code != "not_found" {
			return nil, errors.New("GET: " + r.String())
		}
		r.Body = ""
	}
	get.version, _ = strconv.ParseUint(strings.Trim(r.Header.Get("ETag"), `"`), 10, 64)
	get.index, _ = strconv.ParseUint(r.Header.Get("Index"), 10, 64)
	get.lives = r.Milliseconds("Ttl-Ms", ageUnknown)
	if strings.Contains(query, "stale") {
		get.age, get.lives = r.Milliseconds("Age-Ms", ageUnknown), 0
	}
	if strings.Contains(query, "max_age") {
		get.age = min(get.age, maxAge)
	}
	return u.record(get, r.Body), nil
}

const maxAge = 300 * time.Millisecond

// httpRequest makes a request as curl would, at any member and without a library's retries.
func (u *user) httpRequest() {
	ctx, cancel := u.WithTimeout()
	defer cancel()
	slot := u.Slot()
	u.Name = "an HTTP client of " + serversim.ClientAddress(slot)
	switch u.Random.IntN(19) {
	case 15, 16:
		u.httpView(ctx, slot)
	case 17:
		u.httpMistake(ctx, slot)
	case 18:
		u.httpStatus(ctx, slot)
	case 11:
		u.updateWithTTL(ctx, slot)
	case 12:
		u.backup(ctx, slot)
	case 0, 1:
		w := u.newWrite(u.guarded())
		u.httpWrite(ctx, slot, w, http.MethodPut, "/v1/kv/"+w.keys[0], w.value)
	case 2:
		w := u.newWrite(u.counter())
		u.httpWrite(ctx, slot, w, http.MethodPost, fmt.Sprintf("/v1/kv/%s?increment=%d", w.keys[0], w.number), "")
	case 3:
		w, key := u.newExpiring()
		u.httpWrite(ctx, slot, w, http.MethodPut, fmt.Sprintf("/v1/kv/%s?ttl=%v", key, w.ttl), w.value)
	case 4:
		u.conditionalPut(ctx, slot)
	case 5:
		u.httpTransaction(ctx, slot)
	case 6:
		u.retriedPut()
	case 7, 13:
		_ = u.httpRead(ctx, slot, u.register(), "?consistency=stale")
	case 8:
		_ = u.httpRead(ctx, slot, u.register(), fmt.Sprint("?consistency=stale&max_age=", maxAge))
	case 9, 10:
		_ = u.httpRead(ctx, slot, u.readable(), "?consistency=lease")
	default:
		_ = u.httpRead(ctx, slot, u.readable(), "")
	}
}

// readExpiring is what all clients do while they only read.
func (u *user) readExpiring(key string) {
	ctx, cancel := u.WithTimeout()
	defer cancel()
	slot := u.Slot()
	u.Name = "an HTTP client of " + serversim.ClientAddress(slot)
	_ = u.httpRead(ctx, slot, key, [...]string{"", "?consistency=lease"}[u.Random.IntN(2)])
}

func (u *user) conditionalPut(ctx context.Context, slot int) {
	r, err := u.httpGet(ctx, slot, "/v1", u.register(), "")
	if err != nil {
		return
	}
	w, condition := u.newWrite(r.key), []string{"If-Match", fmt.Sprintf(`"%d"`, r.version)}
	w.guards = []*read{r}
	if r.value == "" {
		condition = []string{"If-None-Match", "*"}
	}
	u.httpWrite(ctx, slot, w, http.MethodPut, "/v1/kv/"+r.key, w.value, condition...)
}

// updateWithTTL creates a key, and overwrites it with a TTL under some form of condition.
func (u *user) updateWithTTL(ctx context.Context, slot int) {
	first := u.newWrite()
	key := u.key(updated, first.number)
	first.keys = []string{key}
	u.httpWrite(ctx, slot, first, http.MethodPut, "/v1/kv/"+key, first.value)
	if first.outcome != acknowledged {
		return
	}
	w := u.newWrite(key)
	w.ttl = time.Duration(1+u.Random.IntN(1000)) * time.Millisecond
	tags := [...]string{"*", fmt.Sprintf(`"%d"`, first.version), fmt.Sprintf(`"%d", "%d"`, first.version+1, first.version)}
	u.httpWrite(ctx, slot, w, http.MethodPut, fmt.Sprintf("/v1/kv/%s?ttl=%v", key, w.ttl), w.value, "If-Match", tags[u.Random.IntN(3)])
}

// backup records the index that a backup covers.
func (u *user) backup(ctx context.Context, slot int) {
	if u.Random.IntN(3) > 0 { // each one causes a snapshot
		return
	}
	r := &read{request: u.begin()}
	if answer, err := u.Send(ctx, slot, http.MethodGet, "/v1/backup", ""); err == nil && answer.Status == http.StatusOK {
		answer.Body, _, _ = strings.Cut(answer.Body, "\n")
		r.index = fieldsOf(answer).Index
		u.record(r, "")
	}
}

// think lets other clients write in the middle of a transaction that has read a key. Often one of them writes that very
// key, and may delete it again.
func (u *user) think(key string) {
	serversim.Sleep(u.world.Context(), 1+time.Duration(u.Random.Int64N(int64(u.world.Plan.Pause))))

	rival := u.newUser(u.history, "a rival of "+u.Name)
	defer rival.Disconnect()
	ctx, cancel := context.WithTimeout(u.world.Context(), 4*u.world.CommitTime()+10*time.Millisecond)
	defer cancel()
	slot := rival.Slot()
	if u.Random.IntN(2) == 0 && !u.world.ReadOnly() {
		w := rival.newWrite(key)
		rival.httpWrite(ctx, slot, w, http.MethodPut, "/v1/kv/"+key, w.value)
	}
	if isKind(key, flickers) && u.Random.IntN(3) > 0 {
		_, _ = rival.Send(ctx, slot, http.MethodDelete, "/v1/kv/"+key, "") // the history shows whether it took effect
	}
}

// httpTransaction reads one or two keys and writes another in an interactive transaction, which it may abort.
func (u *user) httpTransaction(ctx context.Context, slot int) {
	opened, err := u.Send(ctx, slot, http.MethodPost, "/v1/txns", "")
	if err != nil || opened.Status != http.StatusOK {
		return
	}
	path := fmt.Sprint("/v1/txns/", fieldsOf(opened).Txn)
	r, err := u.httpGet(ctx, slot, path, u.guarded(), "")
	if err != nil {
		return
	}
	u.think(r.key)
	guards := []*read{r}
	if key := u.register(); key != r.key && u.Random.IntN(2) == 0 {
		if r, err = u.httpGet(ctx, slot, path, key, ""); err != nil {
			return
		}
		guards = append(guards, r)
	}
	var w *write
	var query string
	if u.Random.IntN(3) == 0 {
		w, _ = u.newExpiring()
		query = fmt.Sprint("?ttl=", w.ttl)
	} else {
		w = u.newWrite(u.register())
	}
	if o, answer := caller.OfHTTP(u.Send(ctx, slot, http.MethodPut, path+"/kv/"+w.keys[0]+query, w.value)); o != acknowledged {
		u.finish(w, refused, "never committed: "+answer)
		return
	}
	if r, err := u.Send(ctx, slot, http.MethodGet, path+"/kv/"+w.keys[0], ""); err == nil && r.Body != w.value &&
		(r.Status == http.StatusOK || fieldsOf(r).Code == "not_found") {
		u.world.Fail(plan.TruthfulAnswers, fmt.Sprintf("%v\nits own transaction reads %.40s", w, r))
	}
	w.guards = guards
	if u.Random.IntN(6) == 0 {
		if o, _ := caller.OfHTTP(u.Send(ctx, slot, http.MethodDelete, path, "")); o == acknowledged {
			_, answer := caller.OfHTTP(u.Send(ctx, slot, http.MethodPost, path, ""))
			u.finish(w, refused, "committed after its abort: "+answer)
			return
		}
	}
	u.httpWrite(ctx, slot, w, http.MethodPost, path, "")
}

// retriedPut sends a write to several members in a session.
func (u *user) retriedPut() {
	attempt := func(method, path, body string, header ...string) (*caller.Response, error) {
		ctx, cancel := u.WithTimeout()
		defer cancel()
		return u.Send(ctx, u.Slot(), method, path, body, header...)
	}
	if u.session == "" {
		r, err := attempt(http.MethodPost, "/v1/sessions", "")
		if err != nil || r.Status != http.StatusOK {
			return
		}
		u.session = fmt.Sprint(fieldsOf(r).Session)
	}
	u.serial++
	u.sendInSession(u.register(), func(w *write) (caller.Outcome, string) {
		r, err := attempt(http.MethodPut, "/v1/kv/"+w.keys[0], w.value, "Session", u.session, "Serial", fmt.Sprint(u.serial))
		w.overQuota = err == nil && fieldsOf(r).Code == quotaCode
		return caller.OfHTTP(r, err)
	})
}

// sendInSession sends a write twice with one serial, and expects the same answer. It may then reuse the serial for
// another write.
func (u *user) sendInSession(key string, send func(*write) (caller.Outcome, string)) {
	w := u.newWrite(key)
	first, answer := send(w)
	second, again := send(w)
	switch {
	case first == acknowledged && second == acknowledged && answer != again:
		u.world.Fail(plan.ExactlyOnce, fmt.Sprintf("%v was answered with %s, and its retry with %s", w, answer, again))
	case first == refused || second == acknowledged:
		first, answer = second, again
	}
	u.finish(w, first, answer)
	if first == acknowledged && u.Random.IntN(2) == 0 && u.promises(checkedVersion) {
		other := u.newWrite(key)
		o, answer := send(other)
		u.finish(other, o, answer)
	}
}
