package short

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/daemon"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/kvserver"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/server"
)

// store is what the protocols of the key-value store share.
type store struct {
	*run
	limits kv.Limits
}

func newStore(r *run) store {
	limits := kv.DefaultLimits()
	switch rand.IntN(3) { // sessions then end between two attempts
	case 0:
		limits.SessionsMax = 2
	case 1:
		limits.SessionTicks = uint64(2 + 2*r.plan.Pause/tick)
	}
	return store{r, limits}
}

func (s store) open(_ *process, c *server.Config) (daemon.Instance, error) {
	m := kv.New(s.limits)
	c.Machine = m
	if s.plan.Short == plan.ServerProtocol {
		return nil, nil
	}
	return storeInstance{kvserver.NewChanges(m)}, nil
}

// storeInstance serves the store as kvd does.
type storeInstance struct{ changes *kvserver.Changes }

func (i storeInstance) Serve(running *server.Server, _ *daemon.Setup) (daemon.Frontend, error) {
	front := kvserver.NewRedis(running, kvserver.Options{Changes: i.changes, OfferBatches: true})
	return daemon.Frontend{HTTP: front.Web(), Redis: front, Drain: i.changes.Close}, nil
}

func (storeInstance) Close() error { return nil }

func (s store) value(ctx context.Context, p *process) (string, error) {
	var c call
	result, err := p.server.SubmitRead(ctx, kv.AppendCommand(nil, c.command()), server.Linearizable)
	if err == nil {
		err = s.decode(&c, result)
	}
	return c.value, err
}

// command returns the command or the query of a call.
func (c *call) command() *kv.Command {
	switch {
	case c.word == "":
		return &kv.Command{Op: kv.OpTxn, Reads: [][]byte{[]byte(key), []byte(lastKey)}}
	case c.word[0] == '(':
		return &kv.Command{Op: kv.OpAppend, Key: []byte(key), Value: []byte(c.word)}
	}

	command := &kv.Command{Op: kv.OpTxn, Writes: []kv.TxnWrite{
		{Op: kv.OpAppend, Key: []byte(key), Value: []byte(c.word)},
		{Op: kv.OpPut, Key: []byte(lastKey), Value: []byte(c.word)},
	}}
	if c.guard != nil {
		command.Conditions = []kv.Condition{{Kind: kv.ConditionVersion, Key: []byte(key), Version: c.guard.version}}
	}
	return command
}

// note records the reply to a call's command, and returns its error.
func (c *call) note(reply client.Reply) error {
	c.version = reply.Version
	if c.word == "" || !reply.Repeatedly {
		c.index = reply.Index
	}
	if len(reply.Items) == 2 {
		c.value = string(reply.Items[0].Value)
		c.version = reply.Items[0].Version
		c.last = new(string(reply.Items[1].Value))
	}
	return reply.Err()
}

// decode is like note, for an encoded reply.
func (s store) decode(c *call, result server.Result) error {
	reply := client.Reply{Index: uint64(result.Index)}
	err := kv.DecodeReply(result.Reply, &reply.Reply)
	if err != nil || reply.Status == kv.StatusBadCommand {
		s.Fail(plan.TruthfulAnswers, fmt.Sprintf("a command or its reply is damaged\n%v\n%.100q", c, result.Reply))
	}
	return c.note(reply)
}

// embedded calls the methods of server.Server, from within a replica's process.
type embedded struct{ store }

func (e embedded) write() {
	switch rand.IntN(8) {
	case 0:
		e.send(e.leader.Load(), e.beginWrite("Propose"), (*server.Server).Propose)
	case 1:
		e.send(e.leader.Load(), e.beginWrite("ProposeAsync"), func(s *server.Server, _ context.Context, b []byte) (server.Result, error) {
			answer := make(answer, 1)
			return answer.wait(b, s.ProposeAsync(b, answer.give))
		})
	case 2:
		e.proposeBatch(e.leader.Load())
	default:
		e.send(e.anyNode(), e.beginWrite("Submit"), (*server.Server).Submit)
	}
}

func (e embedded) read() *call {
	level := pick(server.Linearizable, server.Lease, server.Stale)
	method := pick("Read", "SubmitRead", "ReadAsync", "Barrier")
	c := e.begin(fmt.Sprint(method, " ", level))
	return e.send(e.anyNode(), c, func(s *server.Server, ctx context.Context, query []byte) (result server.Result, err error) {
		answer := make(answer, 1)
		switch method {
		case "Read":
			result, err = s.Read(ctx, query, level)
		case "SubmitRead":
			result, err = s.SubmitRead(ctx, query, level)
		case "ReadAsync":
			result, err = answer.wait(query, s.ReadAsync(query, level, answer.give))
		case "Barrier":
			query := bytes.Clone(query) // the function may outlast State
			err = s.Barrier(ctx)
			if err == nil {
				err = s.State(ctx, func(m replica.StateMachine) { answer.give(server.Result{Reply: m.Query(query, nil)}, nil) })
			}
			result, err = answer.wait(nil, err)
		}
		if level == server.Stale {
			c.allowAge(result.Age)
		}
		return result, err
	})
}

// send makes a call with a method of a node's server. Its command is reused at once, and its reply sometimes read late.
func (e embedded) send(n *node, c *call, method func(*server.Server, context.Context, []byte) (server.Result, error)) *call {
	ctx, cancel := e.deadline()
	defer cancel()
	c.name += " at " + n.String()
	var result server.Result
	err := n.call(func(p *process) (err error) {
		command := kv.AppendCommand(nil, c.command())
		defer clear(command)
		result, err = method(p.server, ctx, command)
		return err
	})
	if err != nil {
		return e.endWith(c, err)
	}
	if oneIn(4) {
		e.sleep(e.plan.Pause)
	}
	return e.endWith(c, e.decode(c, result))
}

func (e embedded) proposeBatch(n *node) {
	var calls [3]*call
	var answers [len(calls)]answer
	var errs [len(calls)]error
	var commands [][]byte
	for i := range calls {
		calls[i] = e.beginWrite(fmt.Sprint("ProposeBatch at ", n))
		answers[i] = make(answer, 1)
		commands = append(commands, kv.AppendCommand(nil, calls[i].command()))
		if i > 0 {
			calls[i].after = calls[i-1]
		}
	}

	down := n.call(func(p *process) error {
		refusal := p.server.ProposeBatch(commands, func(i int, result server.Result, err error) { answers[i].give(result, err) })
		for i, c := range calls {
			var result server.Result
			result, errs[i] = answers[i].wait(commands[i], refusal)
			if errs[i] == nil {
				errs[i] = e.decode(c, result)
			}
		}
		return nil
	})
	for i, c := range calls {
		e.endWith(c, cmp.Or(down, errs[i]))
	}
}

// An answer carries the arguments of a callback to the client that waits for them.
type answer chan outcome

type outcome struct {
	result server.Result
	err    error
}

// give is the callback. It panics if it is called twice.
func (a answer) give(result server.Result, err error) {
	result.Reply = bytes.Clone(result.Reply)
	a <- outcome{result, err}
	close(a)
}

// wait overwrites a request that the server must have copied, and waits for the callback unless the call was refused.
func (a answer) wait(request []byte, refusal error) (server.Result, error) {
	clear(request)
	if refusal != nil {
		return server.Result{}, refusal
	}
	o := <-a
	return o.result, o.err
}
