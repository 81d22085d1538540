package kvload

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/serversim"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/verify/caller"
	"github.com/seaworthy-raft/seaworthy/verify/server/simclient"
)

// goClients are the Go clients that the users of one cluster share.
type goClients struct {
	// shared has all addresses, and soon talks only to the leader. Each of single has that of one slot.
	shared *client.Client
	single [serversim.Slots]*client.Client
}

// newGoClients returns the clients of a cluster, or nil if ctx is done before they have reached it.
func (l *workload) newGoClients(ctx context.Context, c *serversim.Cluster) *goClients {
	all := &goClients{shared: l.newGoClient(simclient.Config(l.world))}
	for slot := range all.single {
		all.single[slot] = l.newGoClient(client.Config(l.world.ClientConfig(c.Dial, serversim.ClientAddress(slot))))
	}

	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	_, err := all.shared.Do(ctx, &kv.Command{Op: kv.OpGet, Key: []byte(firstKey)})
	if err != nil {
		return nil
	}
	return all
}

func (l *workload) newGoClient(config client.Config) *client.Client {
	c, err := client.New(config)
	if err != nil {
		panic(err) // the addresses are constants
	}
	context.AfterFunc(l.world.Context(), c.Close)
	return c
}

// goClient returns the client for the user's next call. The members of a crowd mostly get the same one.
func (u *user) goClient() *client.Client {
	if u.oneIn(5) {
		u.Name = "the Go client of " + serversim.ClientAddress(u.slot)
		return u.goClients.single[u.slot]
	}
	u.Name = "the Go client"
	return u.goClients.shared
}

func (u *user) clientWrite() {
	through := u.goClient()
	c := u.beginCommand("Do", u.writeCommand())
	u.within(u.world.Bounded, "a write of the Go client", func(ctx context.Context) {
		if u.oneIn(2) || !u.callShorthand(ctx, through, c) {
			u.do(ctx, through, c, 0, 0)
		}
	})
}

// lend returns a copy of a command, and a function that overwrites the copy.
func lend(c *kv.Command) (lent *kv.Command, reclaim func()) {
	lent = new(kv.Command)
	encoded := kv.AppendCommand(nil, c)
	err := kv.DecodeCommand(encoded, lent)
	if err != nil { // it is too large
		return new(*c), func() {}
	}
	return lent, func() { clear(encoded) }
}

// do calls Do or DoFor, in the caller's own session unless that is zero. It returns what commandCall.reply does.
func (u *user) do(ctx context.Context, through *client.Client, c *commandCall, session, serial uint64) string {
	command, reclaim := lend(&c.command)
	defer reclaim()
	command.Session = session
	command.Serial = serial

	var life time.Duration
	if isRelative(command.TTL) && (session != 0 || u.oneIn(2)) {
		life = u.lifeOf(command.TTL)
		command.TTL = 0
	}
	reply, err := through.DoFor(ctx, command, life)
	result := u.finishCall(c, reply, err)
	if result != "" {
		c.pin(reply.Index, !reply.Repeatedly && session == 0)
	}
	if err == nil && reply.Status.Unknown() && (session == 0 || !errors.Is(reply.Err(), client.ErrUnknown)) {
		c.fail(plan.TruthfulAnswers, "the client has not dealt with the end of a session")
	}
	return result
}

// finishCall records the results of Do or Read.
func (u *user) finishCall(c *commandCall, reply client.Reply, err error) string {
	refusal, _ := errors.AsType[*client.Error](err)
	switch {
	case err == nil:
		if !c.writes {
			c.lives = reply.Lives
		}
		return c.reply(&reply.Reply)
	case errors.Is(err, kv.ErrTooLarge) && c.command.Check() != nil:
		c.finish(refused, err.Error())
	case errors.Is(err, kv.ErrTooLarge), errors.Is(err, kv.ErrBadCommand), refusal != nil && refusal.Status == http.StatusBadRequest:
		c.fail(plan.TruthfulAnswers, fmt.Sprint("the request is valid, but has failed with: ", err))
	default:
		if refusal != nil && refusal.Code == "serial_reused" {
			c.checkSerialReused()
		}
		c.failed(err)
	}
	return ""
}

// callShorthand calls the method for a command on one key, and reports whether there is one.
func (u *user) callShorthand(ctx context.Context, through *client.Client, c *commandCall) bool {
	op, key, ttl := c.command.Op, string(c.command.Key), c.command.TTL
	value := bytes.Clone(c.command.Value)
	defer clear(value)

	got := kv.Reply{Status: kv.StatusOK}
	var err error
	switch {
	case op == kv.OpGet:
		got.Value, got.Version, err = through.Get(ctx, key)
	case op == kv.OpPut && ttl == 0:
		got.Version, err = through.Put(ctx, key, value)
	case op == kv.OpPut && isRelative(ttl):
		got.Version, err = through.PutFor(ctx, key, value, u.lifeOf(ttl))
	case op == kv.OpCompareAndSet && ttl == 0:
		got.Version, err = through.PutIf(ctx, key, value, c.command.Version)
	case op == kv.OpDelete:
		err = through.Delete(ctx, key)
	case op == kv.OpIncrement:
		got.Number, err = through.Increment(ctx, key, c.command.Delta)
	case op == kv.OpExpire && c.command.When == kv.ExpireAlways:
		err = through.Expire(ctx, key, u.lifeOf(ttl))
	default:
		return false
	}

	failure, _ := errors.AsType[*client.StatusError](err)
	if failure != nil && !errors.Is(err, client.ErrUnknown) {
		c.reply(&failure.Reply)
		return true
	}
	c.project = func(want *kv.Reply) {
		want.Deadline = 0
		if op == kv.OpDelete || op == kv.OpIncrement || op == kv.OpExpire {
			want.Version = 0
		}
	}
	u.finishCall(c, client.Reply{Reply: got, Lives: -1}, err)
	return true
}

func (u *user) clientRead() {
	through := u.goClient()
	options := client.ReadOptions{Consistency: pick(u.Random, "", "", "linearizable", "lease", "stale"),
		Hedge: pick(u.Random, 0, 0, 1, u.world.CommitTime())}
	c := u.beginCommand("Read "+options.Consistency, u.readCommand())
	u.within(u.world.Bounded, "a read of the Go client", func(ctx context.Context) {
		if options == (client.ReadOptions{}) && u.callShorthand(ctx, through, c) {
			return
		}
		command, reclaim := lend(&c.command)
		defer reclaim()
		reply, err := through.Read(ctx, command, options)
		u.finishCall(c, reply, err)
		if options.Consistency == "stale" {
			c.allowAge(math.MaxInt64)
		}
		c.pin(reply.Index, true)
	})
}

// clientCall makes a write with Client.Call, which has no session.
func (u *user) clientCall() {
	through := u.goClient()
	c := u.beginCommand("Call", u.writeCommand())
	u.within(u.world.Bounded, "a call of the Go client", func(ctx context.Context) {
		q := u.translate(c)
		if len(q.header) > 0 {
			q = u.binary(c)
		}
		body, err := through.Call(ctx, q.method, q.path, []byte(q.body))
		if err != nil {
			c.failed(err)
			return
		}
		u.finishResponse(c, q, &caller.Response{Status: http.StatusOK, Body: string(body)})
	})
}

// clientSession writes in a session that the caller manages.
func (u *user) clientSession() {
	manage := func(command kv.Command) (reply client.Reply, err error) {
		u.within(u.world.Bounded, "a call of the Go client", func(ctx context.Context) { reply, err = u.goClient().Do(ctx, &command) })
		return reply, err
	}
	r := u.begin("Do register", false, nil)
	opened, err := manage(kv.Command{Op: kv.OpRegister})
	if !u.opened(r, caller.OfError(err), opened.Session) {
		return
	}

	draw := func(fresh bool) (*request, attempt) {
		c := u.beginCommand("Do in a session", u.sessionCommand(fresh))
		return c.request, func(session, serial uint64) (result string) {
			u.within(u.world.Bounded, "a write of the Go client", func(ctx context.Context) { result = u.do(ctx, u.goClient(), c, session, serial) })
			return result
		}
	}
	u.useSession(opened.Session, draw, func() bool {
		closed, err := manage(kv.Command{Op: kv.OpCloseSession, Session: opened.Session})
		return err == nil && closed.Status == kv.StatusOK
	})
}

// sessionCommand returns a write for useSession.
func (u *user) sessionCommand(fresh bool) kv.Command {
	if fresh {
		return kv.Command{Op: kv.OpPut, Key: []byte(u.key()), Value: []byte(u.word())}
	}
	return u.writeCommand()
}

// clientRarity makes one of the Go client's other calls, or an invalid one.
func (u *user) clientRarity() {
	through := u.goClient()
	call := pick(u.Random, u.callBackup, u.callBackup, u.callSnapshot, u.callLeader, u.callWrongly)
	u.within(u.world.Bounded, "a call of the Go client", func(ctx context.Context) { call(ctx, through) })
}

func (u *user) callBackup(ctx context.Context, through *client.Client) {
	r := u.begin("Backup", false, func(*trial) {})
	var backup strings.Builder
	n, err := through.Backup(ctx, &backup)
	r.finish(caller.OfError(err), fmt.Sprint(n, " bytes: ", err))
	if r.outcome != acknowledged {
		return
	}

	info, err := server.CheckBackup(strings.NewReader(backup.String()))
	if err == nil {
		_, snapshot, _ := strings.Cut(backup.String(), "\n")
		err = u.CheckSnapshot(u.history.cluster, info.Last.Index, strings.NewReader(snapshot))
	}
	if err != nil || n != int64(backup.Len()) {
		r.fail(plan.TruthfulAnswers, fmt.Sprintf("the backup has %d bytes, and the problem: %v", backup.Len(), err))
	}
	r.pin(uint64(info.Last.Index), true)
}

// callSnapshot checks the index of a snapshot. The replica was ready, so it had every earlier write.
func (u *user) callSnapshot(ctx context.Context, through *client.Client) {
	r := u.begin("Snapshot", false, func(*trial) {})
	index, err := through.Snapshot(ctx)
	r.finish(caller.OfError(err), fmt.Sprint(err))
	if u.world.Plan.Durable { // a marker leaves out the last entry
		r.allowAge(math.MaxInt64)
	}
	r.pin(index, true)
}

func (u *user) callLeader(ctx context.Context, through *client.Client) {
	id, err := through.Leader(ctx)
	cluster := u.history.cluster
	if err == nil && serversim.Sleep(ctx, 1) && !cluster.Ended() && !slices.Contains(cluster.Leaders(), core.ReplicaID(id)) {
		u.world.Fail(plan.TruthfulAnswers, fmt.Sprintf("Client.Leader has returned %d, and the leaders were %v", id, cluster.Leaders()))
	}
}

// callWrongly makes the calls that the Go client must refuse by itself. The judge would find no request for their effect.
func (u *user) callWrongly(ctx context.Context, c *client.Client) {
	key, value := u.key(), []byte(u.word())
	put := &kv.Command{Op: kv.OpPut, Key: []byte(key), Value: value}
	var errs [10]error
	_, errs[0] = c.Do(ctx, &kv.Command{Op: kv.OpPut, Key: put.Key, Value: value, Serial: 1})
	_, errs[1] = c.DoFor(ctx, put, -time.Second)
	_, errs[2] = c.DoFor(ctx, &kv.Command{Op: kv.OpAppend, Key: put.Key, Value: value}, time.Second)
	_, errs[3] = c.Read(ctx, put, client.ReadOptions{})
	_, errs[4] = c.PutFor(ctx, key, value, 0)
	_, errs[5] = c.Put(ctx, strings.Repeat("k", kv.KeyBytesMax+1), value)
	_, errs[6] = c.TryLock(ctx, key, client.LockOptions{TTL: time.Millisecond})
	_, errs[7] = c.Lock(ctx, "", client.LockOptions{})
	_, errs[8] = c.Holder(ctx, "")
	errs[9] = c.Campaign(ctx, "", client.LockOptions{}, func(context.Context, *client.Lock) error { return nil })
	for i, err := range errs {
		invalid := errors.Is(err, kv.ErrBadCommand) || errors.Is(err, kv.ErrTooLarge)
		if !invalid || errors.Is(err, client.ErrUnknown) {
			u.world.Fail(plan.TruthfulAnswers, fmt.Sprintf("invalid call %d of the Go client has returned the error %v", i, err))
		}
	}
}
