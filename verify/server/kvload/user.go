package kvload

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/serversim"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/verify/caller"
	"github.com/seaworthy-raft/seaworthy/verify/server/simclient"
)

// user is one client, which makes one request at a time.
type user struct {
	*workload
	*simclient.Client
	history   *history
	goClients *goClients

	// The members of a crowd have these in common: a replica, a key, and the length of their values unless that is zero.
	slot    int
	focus   string
	padding int
	// narrow is set if the user's requests name no other key than its focus.
	narrow bool
	// together, unless it is nil, waits until all members of the crowd are ready to send.
	together func()

	// expiry is when the latest brief time to live that the user has drawn will end, or zero.
	expiry time.Duration
}

func (l *workload) newUser(h *history, clients *goClients, name string) *user {
	return &user{workload: l, Client: simclient.New(l.world, h.cluster, name), history: h, goClients: clients, focus: firstKey}
}

// A kind is a way to make a request, or a few that belong together.
type kind struct {
	request func(*user)
	// crowdMax bounds the clients that make it at once. Redis clients share entries, whose order the judge must search for.
	crowdMax int
}

// kinds has the kinds of each protocol. The first is in every mix.
var kinds = map[plan.Protocol][]kind{
	plan.ServerProtocol: {
		{(*user).submit, 12}, {(*user).propose, 12}, {(*user).proposeAsync, 4}, {(*user).embeddedRead, 8},
	},
	plan.HTTPProtocol: {
		{(*user).clientWrite, 14}, {(*user).clientWrite, 14}, {(*user).clientRead, 14}, {(*user).clientCall, 4},
		{(*user).clientSession, 2}, {(*user).clientRarity, 2},
		{(*user).httpWrite, 4}, {(*user).conditionalWrite, 4}, {(*user).httpRead, 4}, {(*user).httpSession, 2},
		{(*user).httpTransaction, 3}, {(*user).httpRarity, 1},
	},
	plan.RedisProtocol: {
		{(*user).redisPipeline, 5}, {(*user).redisWrite, 6}, {(*user).redisPlainWrite, 6}, {(*user).redisPlainWrite, 6},
		{(*user).redisScripts, 4}, {(*user).redisScripts, 4}, {(*user).redisWatch, 3}, {(*user).redisTransaction, 3},
		{(*user).redisSession, 2}, {(*user).redisRarity, 2},
	},
}

// crowdsMax bounds the crowds at one time. During an outage they would pile up, and only make the run expensive.
const crowdsMax = 3

// visit makes a request, alone or in a crowd. It may read first, and then reads at any replica what has become of it.
func (u *user) visit() {
	k := pick(u.Random, u.mix.kinds...)
	u.focus = pick(u.Random, u.mix.keys...)
	u.expiry = 0
	if u.oneIn(4) {
		u.read()
	}

	u.slot = u.Slot()
	if u.oneIn(u.mix.crowdOdds) && u.crowds.Load() < crowdsMax {
		u.crowd(k)
	} else {
		k.request(u)
	}

	if wait := u.expiry - u.world.Now(); wait > 0 && u.oneIn(2) {
		serversim.Sleep(u.world.Context(), wait+time.Duration(u.Random.Int64N(int64(6*u.tick)))-2*u.tick)
	}
	if (u.world.Plan.Short != "" || u.expiry != 0) && !u.world.Idle() {
		u.read()
	}
}

// read makes a read at any replica, through a protocol of the plan. Embedded reads are cheap enough to go to all.
func (u *user) read() {
	u.slot = u.Slot()
	switch cmp.Or(u.world.Plan.Short, pick(u.Random, plan.ServerProtocol, plan.HTTPProtocol, plan.RedisProtocol)) {
	case plan.ServerProtocol:
		u.readEverywhere()
	case plan.HTTPProtocol:
		pick(u.Random, u.httpRead, u.clientRead)()
	default:
		u.redisRead()
	}
}

// crowd lets several clients make requests of one kind at once, so that they share batches and entries, and fill queues.
func (u *user) crowd(k kind) {
	u.crowds.Add(1)
	defer u.crowds.Add(-1)

	padding := 0
	if u.world.Plan.Large && u.world.Plan.Short == "" && u.oneIn(6) {
		padding = 128 << 10 // together they exceed the log's memory
	}
	size := k.crowdMax - u.Random.IntN(k.crowdMax/2+1)
	sameReplica, sameKey, narrow := !u.oneIn(4), u.oneIn(2), u.oneIn(2)
	spread := pick(u.Random, 0, 0, u.world.Plan.SyncTime, u.world.CommitTime())

	var ready, done sync.WaitGroup
	ready.Add(size)
	for i := range size {
		member := u.newUser(u.history, u.goClients, "")
		member.slot = u.slot
		member.focus = u.focus
		member.padding = padding
		member.narrow = narrow
		if !sameReplica {
			member.slot = member.Slot()
		}
		if !sameKey {
			member.focus = u.mix.keys[i%len(u.mix.keys)]
		}

		arrive := sync.OnceFunc(ready.Done)
		member.together = func() {
			arrive()
			ready.Wait()
		}
		done.Go(func() {
			defer arrive()
			defer member.Disconnect()
			serversim.Sleep(u.world.Context(), time.Duration(member.Random.Int64N(int64(spread)+1)))
			k.request(member)
		})
	}
	done.Wait()
}

// think lets time pass between two steps of a transaction. Often another client writes meanwhile, and may undo that again.
func (u *user) think() {
	rival := u.newUser(u.history, u.goClients, "")
	rival.focus = u.focus
	for range pick(u.Random, 0, 0, 1, 1, 2) {
		rival.slot = rival.Slot()
		rival.preferLeader()
		rival.atReplica(func(e embedded) {
			e.write("Submit", rival.command(pick(u.Random, kv.OpPut, kv.OpDelete, u.mix.ops[0])))
		})
	}
	serversim.Sleep(u.world.Context(), time.Duration(u.Random.Int64N(int64(u.world.CommitTime()))))
}

// within calls f with the context of a call. That may be done before the call, or expire or be canceled at any point of it.
// bounded is serversim.World.Bounded, or that of a replica.
func (u *user) within(bounded func(string, time.Duration, func(context.Context)), what string, f func(context.Context)) {
	timeout := u.Timeout()
	if u.oneIn(8) {
		timeout = time.Duration(u.Random.Int64N(4)) * u.world.CommitTime() / 4
	}
	if !u.oneIn(4) {
		bounded(what, timeout, f)
		return
	}

	bounded(what, timeout+time.Second, func(ctx context.Context) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer time.AfterFunc(timeout, cancel).Stop()
		f(ctx)
	})
}

// An attempt sends a request in a session, and finishes it. If the request is acknowledged, it returns the answer, without
// the parts that describe the attempt.
type attempt func(session, serial uint64) (answer string)

// useSession sends a few writes in a session, each to two replicas. One may reuse the serial of its predecessor. It may then
// close the session, and repeats the first write too late. draw begins a request; if fresh is set, that puts a new value.
func (u *user) useSession(session uint64, draw func(fresh bool) (*request, attempt), closeSession func() bool) {
	var repeatFirst func()
	var previous *request
	serial := uint64(0)
	for range 2 {
		reuses := previous != nil && previous.outcome == acknowledged && u.oneIn(3) && u.hasLogged(session, serial)
		if !reuses {
			serial += 1 + u.Random.Uint64N(2)
		}

		r, send := draw(reuses)
		r.reusesSerial = reuses
		first, own := "", serial
		repeat := func() {
			u.slot = u.Slot()
			if r.outcome == refused && r.quotaBytes == 0 { // so only this attempt may take effect
				r.first = stageOf(u.position())
			}
			answer := send(session, own)
			first = cmp.Or(first, answer)
			if answer != "" && answer != first && !u.history.cluster.Ended() {
				r.fail(plan.ExactlyOnce, fmt.Sprintf("a retry has got another answer: %.200s", answer))
			}
		}
		repeat()
		repeat()
		if reuses {
			r.forbid("its serial belongs to another command")
		}
		if previous == nil {
			repeatFirst = repeat
		}
		previous = r
	}

	if u.oneIn(3) && closeSession() {
		r, send := draw(true)
		send(session, serial+1)
		r.forbid("its session is closed")
	}
	repeatFirst()
}

// hasLogged reports whether the log has a command with a serial, and the store would notice another one with it. A replica answers
// some commands without the log, for example those that are too large.
func (u *user) hasLogged(session, serial uint64) bool {
	checks := u.hasVersion(checkedVersion)
	u.mu.Lock()
	defer u.mu.Unlock()
	return checks && slices.ContainsFunc(u.history.states, func(s *state) bool { return s.command.Session == session && s.command.Serial == serial })
}

// opened finishes a request for a session, which is named after the entry that has opened it.
func (u *user) opened(r *request, outcome caller.Outcome, session uint64) bool {
	r.model = func(t *trial) {
		t.require(t.target().index == session && t.target().command.Op == kv.OpRegister, "no session is opened")
	}
	r.finish(outcome, fmt.Sprint("session ", session))
	r.pin(session, true)
	return r.outcome == acknowledged
}
