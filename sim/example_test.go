package sim_test

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"strings"

	"github.com/seaworthy-raft/seaworthy/linearizability"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim"
)

// A request asks a ticket office to reserve, cancel or see a seat.
type request struct {
	Client, Serial int // both count from 1
	Verb           string
	Seat           int
}

func parseRequest(b []byte) (r request, err error) {
	_, err = fmt.Sscan(string(b), &r.Client, &r.Serial, &r.Verb, &r.Seat)
	return r, err
}

// office is a state machine that executes each command once, however often it is retried.
type office struct {
	Holders  map[int]int // by seat
	Last     map[int]answer
	Changes  uint64
	repeated bool // the last command was a retry
}

// An answer is the last reply that a client got.
type answer struct {
	Serial int
	Reply  string
}

func newOffice() *office { return &office{Holders: map[int]int{}, Last: map[int]answer{}} }

func (o *office) Apply(_, _ uint64, command, reply []byte) []byte {
	r, err := parseRequest(command)
	if err != nil {
		return append(reply, "unreadable"...)
	}
	o.repeated = r.Serial <= o.Last[r.Client].Serial
	if !o.repeated {
		o.Last[r.Client] = answer{r.Serial, o.serve(r)}
	}
	return append(reply, o.Last[r.Client].Reply...)
}

func (o *office) serve(r request) string {
	switch holder := o.Holders[r.Seat]; {
	case r.Verb == "reserve" && holder == 0:
		o.Holders[r.Seat] = r.Client
	case r.Verb == "cancel" && holder == r.Client:
		delete(o.Holders, r.Seat)
	default:
		return "refused"
	}
	o.Changes++
	return "ok"
}

func (o *office) Query(query, reply []byte) []byte {
	r, err := parseRequest(query)
	if err != nil {
		return append(reply, "unreadable"...)
	}
	return fmt.Append(reply, o.Holders[r.Seat])
}

func (o *office) Snapshot() io.WriterTo {
	text, err := json.Marshal(o)
	if err != nil {
		panic(err)
	}
	return strings.NewReader(string(text))
}

func (o *office) Restore(r io.Reader) error {
	*o = *newOffice()
	return json.NewDecoder(r).Decode(o)
}

func (o *office) Digest() uint64 {
	var sum replica.Checksum
	fmt.Fprint(&sum, o.Holders, o.Last, o.Changes) // fmt prints maps in order
	return sum.Sum64()
}

// officeModel is what clients may rely on: who has which seat.
type officeModel struct{}

func (officeModel) Init() any { return map[int]int{} }

func (officeModel) Step(state any, input, output []byte) (any, bool, error) {
	holders, want := maps.Clone(state.(map[int]int)), "ok"
	r, err := parseRequest(input)
	switch holder := holders[r.Seat]; {
	case r.Verb == "see":
		want = fmt.Sprint(holder)
	case r.Verb == "reserve" && holder == 0:
		holders[r.Seat] = r.Client
	case r.Verb == "cancel" && holder == r.Client:
		delete(holders, r.Seat)
	default:
		want = "refused"
	}
	return holders, output == nil || string(output) == want, err
}

// officeWorkload has clients ask for seats.
type officeWorkload struct{}

func (officeWorkload) Machine() replica.StateMachine          { return newOffice() }
func (officeWorkload) Model() linearizability.Model           { return officeModel{} }
func (officeWorkload) Repeated(m replica.StateMachine) bool   { return m.(*office).repeated }
func (officeWorkload) Revision(m replica.StateMachine) uint64 { return m.(*office).Changes }

func (officeWorkload) Caller(n int, c *sim.Choices) sim.Caller {
	serial := 0
	return sim.CallerFunc(func(dst []byte) sim.Operation {
		serial++
		verb := []string{"reserve", "cancel", "see"}[c.Choose(3)]
		dst = fmt.Appendf(dst, "%d %d %s %d", n+1, serial, verb, c.Choose(6))
		return sim.Operation{Bytes: dst, Read: verb == "see", Once: verb != "see"}
	})
}

// This example runs a custom state machine with sessions in a simulated cluster. In a test, simtest.Seeds does the same
// for many seeds.
func Example_stateMachine() {
	for seed := uint64(1); seed <= 3; seed++ {
		r := sim.Run(&sim.Options{Seed: seed, Workload: func() sim.Workload { return officeWorkload{} }})
		fmt.Println(r.Verdict)
	}
	// Output:
	// passed
	// passed
	// passed
}
