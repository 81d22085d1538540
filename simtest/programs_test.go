package simtest

import (
	"fmt"
	"testing"

	"pgregory.net/rapid"

	"github.com/seaworthy-raft/seaworthy/kv"
)

// A programRequest is one element of a sequence from programs.
type programRequest struct {
	// Ticks is how far log time advances before the request.
	Ticks   uint64
	Command kv.Command
	// Retry reports whether the command is a copy of an earlier one of its session.
	Retry bool
}

// programs returns a generator of request sequences for a kv store. A sequence has every kind of command, with and
// without sessions, and some retries. It uses so few keys that the commands interact. Apply its requests in order,
// starting at log index 1.
func programs() *rapid.Generator[[]programRequest] {
	return rapid.Custom(func(t *rapid.T) []programRequest {
		p := programmer{t: t}
		n := rapid.IntRange(1, 60).Draw(t, "requests")
		for range n {
			p.request()
		}
		return p.program
	})
}

// A programmer generates one program. It knows which sessions the program opens, because a session's ID is the index of
// its registration, and requests are applied from index 1 on.
type programmer struct {
	t        *rapid.T
	program  []programRequest
	sessions []programSession
}

type programSession struct {
	id, serial uint64
	last       kv.Command
}

func (p *programmer) request() {
	r := programRequest{Ticks: uint64(rapid.IntRange(0, 3).Draw(p.t, "ticks"))}
	s := p.session()
	switch kind := rapid.IntRange(0, 9).Draw(p.t, "kind"); {
	case kind == 9:
		r.Command = kv.Command{Op: kv.OpRegister}
		p.sessions = append(p.sessions, programSession{id: uint64(len(p.program)) + 1})
	case kind == 8 && s != nil && s.serial > 0:
		r.Command, r.Retry = s.last, true
	default:
		r.Command = p.command()
		if s != nil {
			s.serial++
			r.Command.Session, r.Command.Serial = s.id, s.serial
			s.last = r.Command
		}
	}
	p.program = append(p.program, r)
}

// session picks one of the sessions opened so far, or none.
func (p *programmer) session() *programSession {
	i := rapid.IntRange(0, len(p.sessions)).Draw(p.t, "session")
	if i == 0 {
		return nil
	}
	return &p.sessions[i-1]
}

func (p *programmer) key() []byte {
	return []byte(rapid.SampledFrom([]string{"a", "ab", "abc", "b", "c", ""}).Draw(p.t, "key"))
}

func (p *programmer) value() []byte {
	return []byte(rapid.SampledFrom([]string{"1", "", "x", "-7", "9223372036854775807",
		"long enough to be told apart"}).Draw(p.t, "value"))
}

func (p *programmer) delta() int64 {
	return rapid.SampledFrom([]int64{1, 0, -1, 9223372036854775807}).Draw(p.t, "delta")
}

func (p *programmer) version() uint64 { return uint64(rapid.IntRange(0, 12).Draw(p.t, "version")) }

func (p *programmer) command() kv.Command {
	c := kv.Command{Op: rapid.SampledFrom([]kv.Op{
		kv.OpGet, kv.OpPut, kv.OpDelete, kv.OpAppend, kv.OpIncrement, kv.OpCompareAndSet, kv.OpPutIfAbsent,
		kv.OpScan, kv.OpScanPrefix, kv.OpDeleteRange, kv.OpTxn,
	}).Draw(p.t, "op")}
	switch c.Op {
	case kv.OpGet, kv.OpDelete:
		c.Key = p.key()
	case kv.OpPut, kv.OpAppend, kv.OpPutIfAbsent:
		c.Key, c.Value = p.key(), p.value()
	case kv.OpIncrement:
		c.Key, c.Delta = p.key(), p.delta()
	case kv.OpCompareAndSet:
		c.Key, c.Value, c.Version = p.key(), p.value(), p.version()
	case kv.OpScan:
		c.Key, c.End = p.key(), p.key()
		c.Limit, c.Reverse = uint32(rapid.IntRange(0, 3).Draw(p.t, "limit")), rapid.Bool().Draw(p.t, "reverse")
	case kv.OpScanPrefix:
		c.Key = p.key()
		c.Limit, c.Reverse = uint32(rapid.IntRange(0, 3).Draw(p.t, "limit")), rapid.Bool().Draw(p.t, "reverse")
	case kv.OpDeleteRange:
		c.Key, c.End = p.key(), p.key()
	case kv.OpTxn:
		for range rapid.IntRange(0, 3).Draw(p.t, "reads") {
			c.Reads = append(c.Reads, p.key())
		}
		for range rapid.IntRange(0, 2).Draw(p.t, "conditions") {
			c.Conditions = append(c.Conditions, p.condition())
		}
		for range rapid.IntRange(0, 3).Draw(p.t, "writes") {
			c.Writes = append(c.Writes, p.write())
		}
	default:
		panic(fmt.Sprintf("simtest: no fields for %v", c.Op))
	}
	return c
}

func (p *programmer) condition() kv.Condition {
	c := kv.Condition{Key: p.key(), Kind: rapid.SampledFrom([]kv.ConditionKind{
		kv.ConditionVersion, kv.ConditionValue, kv.ConditionExists, kv.ConditionAbsent,
	}).Draw(p.t, "condition")}
	switch c.Kind {
	case kv.ConditionVersion:
		c.Version = p.version()
	case kv.ConditionValue:
		c.Value = p.value()
	}
	return c
}

func (p *programmer) write() kv.TxnWrite {
	w := kv.TxnWrite{Key: p.key(), Op: rapid.SampledFrom([]kv.Op{kv.OpPut, kv.OpDelete, kv.OpAppend,
		kv.OpIncrement}).Draw(p.t, "write")}
	switch w.Op {
	case kv.OpPut, kv.OpAppend:
		w.Value = p.value()
	case kv.OpIncrement:
		w.Delta = p.delta()
	}
	return w
}

// TestProgramsAreRich: a few hundred programs have every kind of command in
// them, in sessions and without, and retries.
func TestProgramsAreRich(t *testing.T) {
	var requests, inSession, retries, sessions, waits int
	ops := map[kv.Op]int{}
	g := programs()
	for i := range 300 {
		for _, r := range g.Example(i + 1) {
			requests++
			ops[r.Command.Op]++
			if r.Command.Session != 0 {
				inSession++
			}
			if r.Retry {
				retries++
			}
			if r.Command.Op == kv.OpRegister {
				sessions++
			}
			if r.Ticks != 0 {
				waits++
			}
		}
	}
	t.Logf("%d requests: %d in sessions, %d sessions, %d retries, %d after a wait; %v", requests, inSession, sessions, retries, waits, ops)
	for op, name := range map[kv.Op]string{kv.OpGet: "get", kv.OpPut: "put", kv.OpDelete: "delete", kv.OpAppend: "append",
		kv.OpIncrement: "increment", kv.OpCompareAndSet: "compare and set", kv.OpPutIfAbsent: "put if absent", kv.OpScan: "scan",
		kv.OpScanPrefix: "scan prefix", kv.OpDeleteRange: "delete range", kv.OpTxn: "transaction", kv.OpRegister: "register"} {
		if ops[op]*100 < requests {
			t.Errorf("%s: %d of %d requests", name, ops[op], requests)
		}
	}
	for what, n := range map[string]int{"in a session": inSession, "retries": retries, "after a wait": waits} {
		if n*50 < requests {
			t.Errorf("%s: %d of %d requests", what, n, requests)
		}
	}
}
