package service_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/service"
	"github.com/seaworthy-raft/seaworthy/service/internal/machine"
)

// tallyBuild returns a build with a command that calls add.
func tallyBuild[S any](version uint32, initial func() *S, add func(*S)) runFunc {
	s := &service.Service[S]{Name: "tally", Version: version, New: initial}
	service.Command(s, "add", func(state *S, _ service.Entry, _ struct{}) (int, error) { add(state); return 0, nil })
	service.Query(s, "all", func(state *S, _ struct{}) (S, error) { return *state, nil })
	return s.Run
}

// ownTally writes its own snapshots.
type ownTally struct{ N int }

func (s *ownTally) Snapshot() io.WriterTo     { return bytes.NewReader(must(json.Marshal(s))) }
func (s *ownTally) Restore(r io.Reader) error { return json.NewDecoder(r).Decode(s) }
func (s *ownTally) Digest() uint64            { return 0 }

func TestEditsOfNew(t *testing.T) {
	t.Parallel()
	type first struct {
		N     int
		Notes map[string]int
	}
	type limited struct{ N, Limit int }
	type retyped struct {
		N     int
		Notes []string
	}
	type renamed struct{ Count int }
	plain := func(initial first) runFunc {
		return tallyBuild(1, func() *first { return new(initial) }, func(s *first) { s.N++ })
	}
	own := func(n int) runFunc {
		return tallyBuild(1, func() *ownTally { return &ownTally{n} }, func(s *ownTally) { s.N++ })
	}

	for name, test := range map[string]struct {
		old, next runFunc
		want      string
	}{
		"another value":   {plain(first{N: 10}), plain(first{N: 20}), `{"N":11,"Notes":null}`},
		"a first value":   {plain(first{}), plain(first{N: 20}), `{"N":1,"Notes":null}`},
		"a forgotten map": {plain(first{N: 10}), plain(first{N: 10, Notes: map[string]int{}}), `{"N":11,"Notes":{}}`},
		"a new field with a default": {plain(first{N: 10}),
			tallyBuild(2, func() *limited { return &limited{20, 5} }, func(s *limited) { s.N++ }), `{"N":11,"Limit":5}`},
		"an empty field of another type": {plain(first{N: 10, Notes: map[string]int{}}),
			tallyBuild(2, func() *retyped { return &retyped{N: 10} }, func(s *retyped) { s.N++ }), `{"N":11,"Notes":null}`},
		"a Snapshotter":     {own(10), own(20), `{"N":11}`},
		"a new Snapshotter": {plain(first{N: 10}), own(20), `{"N":11}`},
		"a lost field": {plain(first{N: 10}),
			tallyBuild(2, func() *renamed { return new(renamed) }, func(s *renamed) { s.Count++ }), `lacks the field`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := newLone(t)
			stop := l.start(test.old)
			l.want("200", "POST /v1/call/add", "")
			stop()

			answer, refusal := l.tryBuild(test.next)
			if !strings.Contains(answer+refusal, test.want) {
				t.Errorf("got %s %s, want %s", answer, refusal, test.want)
			}
		})
	}
}

// agenda has a time in each kind of place.
type agenda struct {
	At     time.Time
	List   []*time.Time
	ByName map[string][1]time.Time
	ByTime map[time.Time]bool
}

// ownAgenda writes its own snapshots.
type ownAgenda agenda

func (a *ownAgenda) Snapshot() io.WriterTo     { return bytes.NewReader(must(json.Marshal(a))) }
func (a *ownAgenda) Restore(r io.Reader) error { return json.NewDecoder(r).Decode(a) }
func (a *ownAgenda) Digest() uint64            { return 0 }

// zones returns how many of the four times have the host's zone, and whether a key is found.
func (a *agenda) zones(key time.Time) string {
	times := []time.Time{a.At, *a.List[0], a.ByName["a"][0]}
	for at := range a.ByTime {
		times = append(times, at)
	}
	local := 0
	for _, at := range times {
		if at.Location() == time.Local {
			local++
		}
	}
	return fmt.Sprint(local, " ", a.ByTime[key])
}

func agendaMachines[S any](part func(*S) *agenda) func() *machine.Machine {
	s := &service.Service[S]{Name: "agenda"}
	service.Command(s, "set", func(state *S, _ service.Entry, a agenda) (int, error) { *part(state) = a; return 0, nil })
	service.Query(s, "zones", func(state *S, key time.Time) (string, error) { return part(state).zones(key), nil })
	return func() *machine.Machine { return must(s.Machine("")).(*machine.Machine) }
}

// founding returns the first command of a cluster that m leads.
func founding(m *machine.Machine) []byte {
	_, latest := m.Revisions()
	return m.RevisionCommand(latest)
}

// foundingWithOffsets returns the first command that v0.9.0 would propose for m, whose flag turns on fixed offsets.
func foundingWithOffsets(m *machine.Machine) []byte {
	const flagOffset = 16 // in the initial state, with which the command ends
	initial := m.InitialState()
	command := founding(m)
	command[len(command)-len(initial)+flagOffset] = 1
	return command
}

// Arguments get fixed offsets only in a cluster that v0.9.0 has founded with them. A stored key must be found in any cluster,
// and a replica that has restored a snapshot agrees with one that has not.
func TestZonesOfArguments(t *testing.T) {
	t.Parallel()
	// encoding/json chooses the local zone for the host's offset.
	here := time.Date(2027, 3, 27, 20, 0, 0, 0, time.Local).Format("2006-01-02T15:04:05-07:00")
	plain := agendaMachines(func(a *agenda) *agenda { return a })
	own := agendaMachines(func(a *ownAgenda) *agenda { return (*agenda)(a) })

	for name, test := range map[string]struct {
		build    func() *machine.Machine
		first    []byte
		at, want string
	}{
		"a new cluster":                          {plain, founding(plain()), here, "4 true"},
		"fixed offsets":                          {plain, foundingWithOffsets(plain()), here, "0 true"},
		"an unusual fixed offset":                {plain, foundingWithOffsets(plain()), "2027-03-27T20:00:00+05:17", "0 true"},
		"an upgraded cluster":                    {plain, []byte("v\x04"), here, "4 true"},
		"a founder with a Snapshotter":           {plain, founding(own()), here, "4 true"},
		"fixed offsets, and a later Snapshotter": {own, foundingWithOffsets(plain()), "2027-03-27T20:00:00+01:00", "0 true"},
	} {
		argument := strings.ReplaceAll(`{"At":@,"List":[@],"ByName":{"a":[@]},"ByTime":{@:true}}`, "@", `"`+test.at+`"`)
		set := (&machine.Call{Name: "set", Argument: []byte(argument)}).Encode()
		m := test.build()
		for i, command := range [][]byte{test.first, set, founding(test.build())} {
			m.Apply(uint64(i+1), 1, command, nil)
		}

		var snapshot bytes.Buffer
		must(m.Snapshot().WriteTo(&snapshot))
		restored := test.build()
		must(0, restored.Restore(&snapshot))
		zones := (&machine.Call{Name: "zones", Argument: []byte(`"` + test.at + `"`)}).Encode()
		for _, one := range []*machine.Machine{m, restored} {
			if got := one.Query(zones, nil); string(got) != `="`+test.want+`"` || one.Digest() != m.Digest() {
				t.Errorf("%s, restored %t: got %s, want %s and equal digests", name, one == restored, got, test.want)
			}
		}
	}
}

func TestTextThatBecomesATimeGetsAFixedOffset(t *testing.T) {
	t.Parallel()
	type was struct{ At string }
	type is struct{ At time.Time }
	here := time.Unix(77, 0).Format("2006-01-02T15:04:05-07:00")
	old := must((&service.Service[was]{Name: "test", New: func() *was { return &was{here} }}).Machine(""))
	old.Apply(1, 1, foundingWithOffsets(old.(*machine.Machine)), nil)
	var snapshot bytes.Buffer
	must(old.Snapshot().WriteTo(&snapshot))

	next := must((&service.Service[is]{Name: "test"}).Machine(""))
	must(0, next.Restore(&snapshot))
	if at := next.(*machine.Machine).State.(*is).At; at.Unix() != 77 || at.Location() == time.Local {
		t.Errorf("got %#v", at)
	}
}
