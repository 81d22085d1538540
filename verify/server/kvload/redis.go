package kvload

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/serversim"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/verify/caller"
)

func (u *user) redisFinish(w *write, reply string) {
	o, answer := caller.OfRedis(reply)
	w.overQuota = slices.Contains(redisCodes(reply), redisQuota)
	if sum, ok := strings.CutPrefix(reply, ":"); ok && w.value == "" {
		w.sum, _ = strconv.ParseInt(sum, 10, 64)
	}
	u.finish(w, o, answer)
}

// redisRecord records the reply to a GET. It returns nil if that has failed.
func (u *user) redisRecord(r *read, reply string) *read {
	if value, ok := strings.CutPrefix(reply, "$"); ok {
		return u.record(r, value)
	}
	return nil
}

func (w *write) redisCommand() string {
	if w.value == "" {
		return fmt.Sprint("INCRBY ", w.keys[0], " ", w.number)
	}
	return "SET " + w.keys[0] + " " + w.value
}

func (u *user) redisRequest() {
	if (!u.Redis.Connected() || u.Random.IntN(20) == 0) && u.Redis.Connect() != nil {
		return
	}
	switch u.Random.IntN(15) {
	case 11, 12:
		u.redisSwap()
	case 13:
		u.redisView()
	case 14:
		u.redisReadOnlyTransaction()
	case 8:
		u.redisAtLimit()
	case 0, 1:
		u.redisPipeline()
	case 2:
		u.redisExpiring()
	case 3, 4:
		u.redisMulti()
	case 5:
		u.redisBegin()
	case 6:
		u.redisOnce()
	case 7:
		u.redisReadModifyWrite()
	default:
		r := &read{request: u.begin(), key: u.readable()}
		if replies := u.Redis.Pipeline("GET "+r.key, "PTTL "+r.key); strings.HasPrefix(replies[1], ":") {
			left, _ := strconv.Atoi(replies[1][1:])
			r.lives = time.Duration(max(left, 0)) * time.Millisecond
			u.redisRecord(r, replies[0])
		}
	}
}

// redisPipeline sends several writes and a read without waiting. The keys differ, because a replica may merge the writes
// into one transaction, which reports only its net effect.
func (u *user) redisPipeline() {
	var writes []*write
	var commands []string
	keys := append(u.twoRegisters(), u.counter(), u.key(flickers, 0))
	for i, k := range u.Random.Perm(len(keys))[:1+u.Random.IntN(len(keys))] {
		w := u.newWrite(keys[k])
		if i > 0 {
			w.after = writes[i-1]
		}
		writes, commands = append(writes, w), append(commands, w.redisCommand())
	}
	r := &read{request: u.begin(), key: writes[len(writes)-1].keys[0]}
	replies := u.Redis.Pipeline(append(commands, "GET "+r.key)...)
	for i, w := range writes {
		u.redisFinish(w, replies[i])
	}
	if last := writes[len(writes)-1]; last.outcome == acknowledged { // the read must follow that write
		r.after = last
	}
	u.redisRecord(r, replies[len(writes)])
}

func (u *user) redisExpiring() {
	w, _ := u.newExpiring()
	option := fmt.Sprint(" PX ", w.ttl.Milliseconds())
	w.absolute = u.promises(boundedVersion) && u.Random.IntN(2) == 0
	if w.absolute {
		option = fmt.Sprint(" PXAT ", time.Now().Add(w.ttl).UnixMilli()+1)
	}
	u.redisFinish(w, u.Redis.Pipeline(w.redisCommand() + option)[0])
	if w.absolute && w.outcome == acknowledged { // another client reads the key just after its time
		reader := u.workload.newUser(u.history, "")
		u.world.Go(func() {
			defer reader.Disconnect()
			if serversim.Sleep(u.world.Context(), w.called+w.ttl+3*time.Millisecond-u.world.Now()) && !u.world.Idle() {
				reader.readExpiring(w.keys[0])
			}
		})
	}
	if w.absolute && w.outcome == acknowledged && (u.skewed(w) || w.done >= w.called+slowest(w.ttl)) { // an expired key need not be stored
		w.outcome = unknown
	}
}

// redisMulti writes two keys atomically, perhaps under WATCH. Some transactions contain a mistake, and must be aborted.
func (u *user) redisMulti() {
	var guards []*read
	var unwatched bool // WATCH has failed, which a client that pipelines learns too late
	if u.Random.IntN(4) > 0 {
		r := &read{request: u.begin(), key: u.guarded()}
		unwatched = u.Redis.Pipeline("WATCH " + r.key)[0] != "+OK"
		guards = append(guards, r)
		if !unwatched && u.redisRecord(r, u.Redis.Pipeline("GET " + r.key)[0]) == nil {
			u.Redis.Close()
			return
		}
		u.think(r.key)
	}
	w := u.newWrite(u.twoRegisters()...)
	w.guards = guards
	commands := []string{"MULTI", "SET " + w.keys[0] + " " + w.value, "SET " + w.keys[1] + " " + w.value}
	if u.Random.IntN(6) == 0 {
		commands = append(commands, "SET incomplete")
	}
	replies := u.Redis.Pipeline(append(commands, "EXEC")...)
	u.redisFinish(w, replies[len(commands)])
	if unwatched {
		w.outcome = refused
	}
}

// redisBegin reads one or two keys and writes another in an interactive transaction, which it may abandon.
func (u *user) redisBegin() {
	r := &read{request: u.begin(), key: u.guarded()}
	if replies := u.Redis.Pipeline("BEGIN", "GET "+r.key); replies[0] != "+OK" || u.redisRecord(r, replies[1]) == nil {
		u.Redis.Close()
		return
	}
	u.think(r.key)
	guards := []*read{r}
	if second := (&read{request: u.begin(), key: u.register()}); second.key != r.key && u.Random.IntN(2) == 0 {
		guards = append(guards, second)
		if u.redisRecord(second, u.Redis.Pipeline("GET " + second.key)[0]) == nil {
			u.Redis.Close()
			return
		}
	}
	w := u.newWrite(u.register())
	if reply := u.Redis.Pipeline(w.redisCommand())[0]; reply != "+OK" || u.Random.IntN(6) == 0 {
		u.Redis.Close()
		u.finish(w, refused, "never committed: "+reply)
		return
	}
	w.guards = guards
	reply := u.Redis.Pipeline("COMMIT")[0]
	u.redisFinish(w, reply)
	if reply != "+OK" {
		u.Redis.Close()
	}
}

// redisAtLimit fills a transaction almost to its limit in bytes, so that a command with two writes fails halfway.
func (u *user) redisAtLimit() {
	if !u.world.Plan.Large || u.Random.IntN(4) > 0 {
		return
	}
	const size = kv.CommandBytesMax * 2 / 7
	fill := u.newPaddedWrite(size, u.key(registers, 0), u.key(registers, 1))
	w := u.newPaddedWrite(size, u.key(registers, 2), u.key(registers, 3))
	mset := func(w *write) string {
		return fmt.Sprint("MSET ", w.keys[0], " ", w.value, " ", w.keys[1], " ", w.value)
	}
	replies := u.Redis.Pipeline("BEGIN", mset(fill), mset(w), "COMMIT")
	for i, w := range []*write{fill, w} {
		u.redisFinish(w, replies[3])
		if strings.HasPrefix(replies[1+i], "-") {
			u.redisFinish(w, replies[1+i])
		}
	}
	if replies[3] != "+OK" {
		u.Redis.Close()
	}
}

// redisOnce sends an increment in a session.
func (u *user) redisOnce() {
	if u.session == "" {
		id, ok := strings.CutPrefix(u.Redis.Pipeline("SESSION NEW")[0], ":")
		if !ok {
			return
		}
		u.session = id
	}
	u.serial++
	u.sendInSession(u.counter(), func(w *write) (caller.Outcome, string) {
		reply := u.Redis.Pipeline(fmt.Sprint("ONCE ", u.session, " ", u.serial, " ", w.redisCommand()))[0]
		w.overQuota = slices.Contains(redisCodes(reply), redisQuota)
		return caller.OfRedis(reply)
	})
}

// redisReadModifyWrite uses a command that the replica executes as a read and a conditional write.
func (u *user) redisReadModifyWrite() {
	w := u.newWrite(u.register())
	reply := u.Redis.Pipeline("GETSET " + w.keys[0] + " " + w.value)[0]
	old, ok := strings.CutPrefix(reply, "$")
	if !ok {
		u.redisFinish(w, reply)
		return
	}
	u.finish(w, acknowledged, "the old value "+brief(old))
	w.dependOn(w.keys[0], old)
}
