package servertest

import (
	"bufio"
	"bytes"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/linearizability"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/server"
)

// leaseTable has a lease for each name. A command is "take NAME" or "expire", perhaps in hex, and a query is "held NAME". No reply
// shows a deadline.
type leaseTable struct {
	Now       uint64
	Deadlines map[string]uint64

	lasts   time.Duration
	tick    time.Duration
	mistake string
}

func (l *leaseTable) SetTick(tick time.Duration) { l.tick = tick }

func (l *leaseTable) Apply(_, now uint64, command, reply []byte) []byte {
	if decoded, err := hex.DecodeString(string(command)); err == nil {
		command = decoded
	}
	l.Now = now
	maps.DeleteFunc(l.Deadlines, func(_ string, deadline uint64) bool { return deadline <= now })

	name, takes := strings.CutPrefix(string(command), "take ")
	switch {
	case !takes:
		return reply
	case l.Deadlines[name] != 0 && l.mistake != "grants twice":
		return append(reply, "held"...)
	}
	l.Deadlines[name] = now + uint64(l.lasts/l.tick)
	if l.mistake == "a tick late" {
		l.Deadlines[name]++
	}
	return append(reply, "taken"...)
}

func (l *leaseTable) Due() (uint64, []byte) {
	if len(l.Deadlines) == 0 {
		return 0, nil
	}
	return slices.Min(slices.Collect(maps.Values(l.Deadlines))), []byte("expire")
}

func (l *leaseTable) Query(query, reply []byte) []byte {
	return fmt.Append(reply, l.Deadlines[strings.TrimPrefix(string(query), "held ")] != 0)
}

func (l *leaseTable) Digest() uint64 { return l.Now<<16 + uint64(len(l.Deadlines)) }

func (l *leaseTable) Snapshot() io.WriterTo {
	data, _ := json.Marshal(l) // it has only numbers and strings
	return bytes.NewReader(data)
}

func (l *leaseTable) Restore(r io.Reader) error {
	clear(l.Deadlines)
	return json.NewDecoder(r).Decode(l)
}

// tableModel's state has the last deadline of each name, and never forgets one.
type tableModel struct{ ticks uint64 }

func (tableModel) Init() any          { return map[string]uint64{} }
func (tableModel) Passes([]byte) bool { return true }

func (m tableModel) Step(state any, input, output []byte) (any, bool, error) {
	return m.StepAt(state, 0, input, output)
}

func (m tableModel) StepAt(state any, now uint64, input, output []byte) (any, bool, error) {
	deadlines := state.(map[string]uint64)
	verb, name, _ := strings.Cut(string(input), " ")
	held := deadlines[name] > now

	want := "held"
	if verb == "held" {
		want = fmt.Sprint(held)
	} else if !held {
		deadlines = maps.Clone(deadlines)
		deadlines[name] = now + m.ticks
		want = "taken"
	}
	return deadlines, output == nil || strings.EqualFold(string(output), want), nil
}

// A handler turns a write into calls of the server, and returns the client's reply.
type handler func(ctx context.Context, s *server.Server, input []byte) ([]byte, error)

func submitInput(ctx context.Context, s *server.Server, input []byte) ([]byte, error) {
	r, err := s.Submit(ctx, input)
	return r.Reply, err
}

var handlers = map[string]handler{
	"the input": submitInput,
	"another command": func(ctx context.Context, s *server.Server, input []byte) ([]byte, error) {
		return submitInput(ctx, s, hex.AppendEncode(nil, input))
	},
	"another command and reply": func(ctx context.Context, s *server.Server, input []byte) ([]byte, error) {
		reply, err := submitInput(ctx, s, hex.AppendEncode(nil, input))
		return bytes.ToUpper(reply), err
	},
	"a query first": func(ctx context.Context, s *server.Server, input []byte) ([]byte, error) {
		r, err := s.Read(ctx, bytes.Replace(input, []byte("take"), []byte("held"), 1), server.Linearizable)
		if err != nil || string(r.Reply) == "true" {
			return []byte("held"), err
		}
		return submitInput(ctx, s, input)
	},
	"two commands": func(ctx context.Context, s *server.Server, input []byte) ([]byte, error) {
		if _, err := s.Submit(ctx, []byte("expire")); err != nil {
			return nil, err
		}
		return submitInput(ctx, s, input)
	},
}

// serve answers one line on each connection.
func (write handler) serve(ctx context.Context, s *server.Server, l net.Listener) {
	var connections sync.WaitGroup
	defer connections.Wait()
	context.AfterFunc(ctx, func() { _ = l.Close() })
	for conn, err := l.Accept(); !errors.Is(err, net.ErrClosed) && ctx.Err() == nil; conn, err = l.Accept() {
		if err != nil {
			time.Sleep(time.Millisecond)
			continue
		}
		connections.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			context.AfterFunc(ctx, func() { _ = conn.Close() })
			line, err := bufio.NewReader(conn).ReadBytes('\n')
			line = bytes.TrimSpace(line)

			var r server.Result
			if err == nil && bytes.HasPrefix(line, []byte("take")) {
				r.Reply, err = write(ctx, s, line)
			} else if err == nil {
				r, err = s.Read(ctx, line, server.Linearizable)
			}
			if err == nil {
				_, _ = fmt.Fprintf(conn, "%s\n", r.Reply)
			}
		})
	}
}

func tableService(write handler, names int, ticks uint64, mistake string) *Service {
	return &Service{
		New: func() replica.StateMachine {
			return &leaseTable{Deadlines: map[string]uint64{}, lasts: time.Duration(ticks) * 10 * time.Millisecond, mistake: mistake}
		},
		Model: tableModel{ticks},
		Request: func(r *rand.Rand) ([]byte, bool) {
			if r.IntN(4) == 0 {
				return fmt.Append(nil, "held job", r.IntN(names)), true
			}
			return fmt.Append(nil, "take job", r.IntN(names)), false
		},
		Serve: write.serve,
		Call: func(ctx context.Context, network Network, input []byte, read bool) ([]byte, error) {
			return callCounter(ctx, network, append(input, '\n'), read)
		},
	}
}

// Each of these tables has far too many combinations of candidate times to try them all.
func TestTableOfDeadlinesIsChecked(t *testing.T) {
	tables := []struct {
		names int
		ticks uint64
	}{{100, 1 << 30}, {30, 100}, {4, 10}}
	for name, write := range handlers {
		t.Run(name, func(t *testing.T) {
			for i := range testsize.Scale[uint64](1, 6, 60) {
				seed := 2 + i
				table := tables[(int(i)+len(name))%len(tables)]
				for _, p := range []*plan.Plan{plan.New(seed), plan.NewShort(seed)} {
					r := tableService(write, table.names, table.ticks, "").run(t, p, defaultLimits, io.Discard)
					if r.Property != "" || r.Unchecked {
						t.Errorf("seed %d of the %s plan with the table %v gives %+v", seed, p.Family, table, r)
					}
				}
			}
		})
	}
}

// The command that contains a write's input need not be the one that has its effect.
func TestWriteThatIsStagedFirstPasses(t *testing.T) {
	staged := func(ctx context.Context, s *server.Server, input []byte) ([]byte, error) {
		if _, err := s.Submit(ctx, fmt.Appendf(nil, "stage %s", input)); err != nil {
			return nil, err
		}
		return submitInput(ctx, s, hex.AppendEncode(nil, input))
	}
	p := plan.New(2)
	p.Steps = nil
	p.Pause = 30 * time.Millisecond
	p.Latency = time.Millisecond
	r := tableService(staged, 2, 5, "").run(t, p, defaultLimits, io.Discard)
	if r.Property != "" || r.Unchecked {
		t.Errorf("the run gives %+v", r)
	}
}

func TestWrongTableOfDeadlinesFails(t *testing.T) {
	for _, c := range []struct {
		handler, mistake string
		names            int
		ticks            uint64
	}{
		{"the input", "grants twice", 300, 1 << 30},
		{"another command", "grants twice", 100, 1 << 30},
		{"another command and reply", "grants twice", 8, 100},
		// Only the time of the request's own entry shows this mistake.
		{"the input", "a tick late", 2, 5},
		{"another command", "a tick late", 2, 5},
	} {
		t.Run(c.mistake+" with "+c.handler, func(t *testing.T) {
			p := plan.New(2)
			p.Steps = nil
			p.Pause = 30 * time.Millisecond
			p.Latency = time.Millisecond
			r := tableService(handlers[c.handler], c.names, c.ticks, c.mistake).run(t, p, defaultLimits, io.Discard)
			if r.Property != plan.Linearizability || !strings.Contains(r.Detail, "<--") {
				t.Errorf("the run gives %+v", r)
			}
			if c.mistake == "grants twice" && !strings.Contains(r.Detail, "would have been right") {
				t.Errorf("the report lacks the first grant:\n%s", r.Detail)
			}
		})
	}
}

// A scriptedTable is the history of a table of deadlines whose writes each take one command.
type scriptedTable struct {
	history linearizability.History
	log     commandLog
	now     uint64
	command func(input []byte) []byte
}

func (s *scriptedTable) tick() uint64 {
	s.now++
	return s.now
}

// take takes jobs concurrently, of which the first applied ones get a command. Without a reply, their clients give up.
func (s *scriptedTable) take(reply string, applied int, jobs ...int) {
	from := len(s.log.commands)
	var ids []linearizability.OpID
	for client, job := range jobs {
		input := fmt.Appendf(nil, "take job%03d", job)
		ids = append(ids, s.history.Call(client, s.tick(), input))
		if client < applied {
			s.log.commands = append(s.log.commands, core.Entry{Time: s.tick(), Data: s.command(input)})
		}
	}
	for _, id := range ids {
		s.log.windows[id] = window{from: from, to: len(s.log.commands)}
		if reply == "" {
			s.history.GiveUp(id, s.tick())
		} else {
			s.history.Return(id, s.tick(), []byte(reply))
		}
	}
}

func newScriptedTable(command func(input []byte) []byte) *scriptedTable {
	return &scriptedTable{log: commandLog{windows: map[linearizability.OpID]window{}}, command: command}
}

// verdict checks the history. last is the reply of the last command.
func (s *scriptedTable) verdict(last string) linearizability.Verdict {
	replies := append(slices.Repeat([][]byte{[]byte("taken")}, len(s.log.commands)-1), []byte(last))
	h := newTimedHistory(tableModel{1 << 30}, &s.history, &s.log, false)
	return h.check(func() replay { return replay{replies: replies} }, func() bool { return false }).verdict
}

// The command of a write that has lost its reply is no further command of another write, so it must not widen the search.
func TestViolationAfterLostRepliesIsFound(t *testing.T) {
	for lost := range 4 {
		s := newScriptedTable(bytes.Clone)
		s.take("", lost, []int{900, 901, 902}[:lost]...)
		for job := range 90 {
			s.take("taken", 1, job)
		}
		s.take("taken", 1, 0) // a second grant
		if v := s.verdict("taken"); v != linearizability.Illegal {
			t.Errorf("after %d lost replies, the verdict is %v", lost, v)
		}
	}
}

// Only the last reply shows which of the writes without one has taken effect, after far too many orders to try them all.
func TestLateEvidenceOfALostWriteIsExplained(t *testing.T) {
	s := newScriptedTable(func(input []byte) []byte { return hex.AppendEncode(nil, input) })
	s.take("", 1, 900, 901, 902)
	for job := range 30 {
		s.take("taken", 2, 2*job, 2*job+1)
	}
	s.take("taken", 2, 901, 902)
	s.take("held", 1, 900)
	if v := s.verdict("held"); v != linearizability.Ok {
		t.Errorf("the verdict is %v", v)
	}
}
