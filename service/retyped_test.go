package service_test

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"math/big"
	"math/rand/v2"
	"net/netip"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/service/internal/machine"
	"github.com/seaworthy-raft/seaworthy/service/internal/schema"
)

// Nothing but their methods shows what these types store.
type (
	onlyA    struct{ a int64 }
	endpoint struct{ name, port string }
)

func (v onlyA) MarshalJSON() ([]byte, error) { return json.Marshal(struct{ A int64 }{v.a}) }

func (v *onlyA) UnmarshalJSON(b []byte) error { return json.Unmarshal(b, &struct{ A *int64 }{&v.a}) }

func (e endpoint) MarshalText() ([]byte, error) {
	return []byte(strings.TrimSuffix(e.name+":"+e.port, ":")), nil
}

func (e *endpoint) UnmarshalText(b []byte) error {
	e.name, e.port, _ = strings.Cut(string(b), ":")
	return nil
}

// A variant is one type that the builds of a service may have for a value.
type variant struct {
	name string
	// run returns a build that has the type in its argument, in its state, or in both.
	run func(version uint32, in place) runFunc
	// open returns a new state machine with the type in its argument and its state.
	open func() testMachine
}

type place int

const (
	inArgument place = iota
	inState
	inBoth
)

type testMachine interface {
	Apply(index, now uint64, command, reply []byte) []byte
	Query(query, reply []byte) []byte
	Snapshot() io.WriterTo
	Restore(io.Reader) error
	Err() error
	// propose returns the command that a replica logs for a value, or nil if it refuses that.
	propose(value string) []byte
	// follow makes the machine take over from a build of a lower version.
	follow(old testMachine)
}

type keeper struct{ *machine.Machine }

func (k keeper) propose(value string) []byte {
	c := &machine.Call{Name: "put", Argument: []byte(`{"Value":` + value + `}`)}
	if k.Definition.Ops[c.Name].Check(c.Argument) != nil {
		return nil
	}
	return c.Encode()
}

func (k keeper) follow(old testMachine) {
	k.Definition.Version = 2
	k.Transition.Store(schema.NewTransition(old.(keeper).Definition.Schema(), k.Definition.Schema()))
}

func variantOf[T any]() variant {
	run := func(version uint32, in place) runFunc {
		if in == inState {
			return storing[T](version, true)
		}
		return keeping[T](version, in == inBoth)
	}
	open := func() testMachine {
		m := must(keepingTyped[T](1).Machine("")).(*machine.Machine)
		m.StartRevised()
		return keeper{m}
	}
	return variant{reflect.TypeFor[T]().String(), run, open}
}

type (
	fieldA  struct{ A int64 }
	fieldB  struct{ B int64 }
	fieldAB struct{ A, B int64 }
	taggedA struct {
		B int64 `json:"A"`
	}
)

// Each family has types that one programmer might use in turn, and values for them. Their shapes show what they store.
var families = []struct {
	variants []variant
	values   string
}{{
	[]variant{variantOf[int8](), variantOf[int64](), variantOf[*int64](), variantOf[float32](), variantOf[float64](),
		variantOf[string](), variantOf[optional[int64]](), variantOf[optional[float64]]()},
	`0 7 -300 16777217 9007199254740993 0.5 "office"`,
}, {
	[]variant{variantOf[string](), variantOf[netip.Addr](), variantOf[endpoint](), variantOf[struct{ endpoint }]()},
	`"" "192.0.2.1" "office" "home" "office:631"`,
}, {
	[]variant{variantOf[[]int64](), variantOf[[2]int64](), variantOf[oneOrMany[int64]](), variantOf[oneOrMany[float32]](),
		variantOf[optional[[]int64]]()},
	`[1] [1,2] [1,2,3] [16777217]`,
}, {
	[]variant{variantOf[fieldA](), variantOf[fieldB](), variantOf[fieldAB](), variantOf[taggedA](),
		variantOf[struct{ fieldA }](), variantOf[struct {
			fieldA
			fieldB
		}](),
		variantOf[optional[fieldA]](), variantOf[optional[fieldAB]](), variantOf[displayed[int64]]()},
	`{"A":1} {"B":2} {"A":3,"B":4} {"A":9007199254740993}`,
}, {
	[]variant{variantOf[fieldA](), variantOf[fieldAB](), variantOf[map[string]int64]()},
	`{"A":1} {"A":3,"B":4} {"A":9007199254740993}`,
}, {
	[]variant{variantOf[validated[fieldA]](), variantOf[validated[fieldAB]](), variantOf[unvalidated[fieldAB]](),
		variantOf[struct{ validated[fieldB] }]()},
	`{"In":{"A":1}} {"In":{"B":2}} {"In":{"A":3,"B":4}}`,
}}

// dataIn lists the scalars of the answer to "all" that are not empty, with their paths.
func dataIn(answer string) (data []string) {
	var visit func(path string, tree any)
	visit = func(path string, tree any) {
		switch tree := tree.(type) {
		case map[string]any:
			for name, member := range tree {
				visit(path+"."+name, member)
			}
		case []any:
			for i, element := range tree {
				visit(fmt.Sprint(path, "[", i, "]"), element)
			}
		case json.Number:
			if n, _ := new(big.Rat).SetString(string(tree)); n.Sign() != 0 {
				data = append(data, path+"="+n.RatString())
			}
		case string:
			in := json.NewDecoder(strings.NewReader(tree))
			in.UseNumber()
			var inner any
			if json.Valid([]byte(tree)) && in.Decode(&inner) == nil { // from keepingJSON
				visit(path, inner)
			} else if tree != "" {
				data = append(data, path+"="+tree)
			}
		}
	}
	visit("", strings.TrimPrefix(answer, "200 "))
	slices.Sort(data)
	return data
}

func dataOf(m testMachine) []string {
	return dataIn(string(m.Query((&machine.Call{Name: "all"}).Encode(), nil)[1:]))
}

// For every pair of types and every value, the next build gets the same data from a log or a snapshot, or
// refuses it. It never refuses its own.
func TestRetypedMachines(t *testing.T) {
	t.Parallel()
	for _, family := range families {
		for value := range strings.FieldsSeq(family.values) {
			for _, old := range family.variants {
				writer := old.open()
				command := writer.propose(value)
				if command == nil {
					continue
				}
				writer.Apply(1, 0, command, nil)
				want := dataOf(writer)
				var snapshot bytes.Buffer
				must(writer.Snapshot().WriteTo(&snapshot))

				for _, next := range family.variants {
					// A build also restores its own snapshot while its transition from another one is unfinished.
					restarted := old.open()
					restarted.follow(next.open())
					err := restarted.Restore(bytes.NewReader(snapshot.Bytes()))
					if err != nil || !slices.Equal(dataOf(restarted), want) {
						t.Errorf("%s in %s after %s: %q has become %q; error: %v", value, old.name, next.name, want,
							dataOf(restarted), err)
					}

					// If the old build has itself skipped or rounded the client's data, only it must get the same again.
					if !slices.Equal(want, dataIn("["+value+"]")) && old.name != next.name {
						continue
					}

					replayed := next.open()
					replayed.follow(writer)
					replayed.Apply(1, 0, command, nil)
					restored := next.open()
					restored.follow(writer)
					errs := map[testMachine]error{replayed: replayed.Err(), restored: restored.Restore(bytes.NewReader(snapshot.Bytes()))}

					for m, err := range errs {
						if (err == nil && !slices.Equal(dataOf(m), want)) || (err != nil && old.name == next.name) {
							t.Errorf("%s from %s to %s, replayed %t: %q has become %q; error: %v", value, old.name, next.name,
								m == replayed, want, dataOf(m), err)
						}
					}
				}
			}
		}
	}
}

// A build meets the data of one with another type, in a random way. It has the same data or refuses, and after a refusal
// the other build still has it.
func TestRetypedBuilds(t *testing.T) {
	t.Parallel()
	ways := []string{"upgrade", "rollback"}
	refusals := map[string]int{}
	seeds := testsize.Scale(8, 24, 600)
	for seed := range seeds {
		way := ways[seed%len(ways)]
		t.Run(fmt.Sprint(way, "/seed=", seed), func(t *testing.T) {
			if meetRetypedBuild(t, rand.New(rand.NewPCG(uint64(seed), 1)), way) {
				refusals[way]++
			}
		})
	}
	t.Logf("the refusals among %d builds of each way: %v", seeds/len(ways), refusals)
	for way, count := range refusals {
		if count == seeds/len(ways) {
			t.Errorf("every %s was refused", way)
		}
	}
}

func meetRetypedBuild(t *testing.T, r *rand.Rand, way string) (refused bool) {
	const held = "--max-cluster-version=1"
	family := families[r.IntN(len(families))]
	order := r.Perm(len(family.variants))
	first := family.variants[order[0]]
	second := family.variants[order[1]]
	in := place(r.IntN(3))
	writer := first.run(1, in)
	reader := second.run(1+r.Uint32N(2), in)
	t.Logf("from %s to %s, in place %d", first.name, second.name, in)

	l := newLone(t)
	var earlier schemaRecord
	if way == "rollback" {
		reader = second.run(1, in)
		stop := l.start(reader)
		earlier = l.awaitTransition()
		stop()
		if _, refusal := l.tryBuild(writer); refusal != "" {
			return false
		}
	}

	// Only the state's type is known to the library, so commands that decode it themselves must not be replayed.
	stop := l.start(writer)
	record := l.awaitTransition()
	values := strings.Fields(family.values)
	snapshotAt := r.IntN(2 * len(values))
	for i, at := range r.Perm(len(values)) {
		probe := first.open()
		if command := probe.propose(values[at]); command != nil && r.IntN(4) > 0 {
			probe.Apply(1, 0, command, nil)
			if c, _ := machine.DecodeCall(command); slices.Equal(dataOf(probe), dataIn("["+values[at]+"]")) {
				l.want("200", "POST /v1/call/put", string(c.Argument))
			}
		}
		if i == snapshotAt || (in == inState && i == len(values)-1) {
			l.want("200", "POST /v1/snapshot", "")
		}
	}
	want := l.ask("GET /v1/call/all", "")

	stop()
	if earlier != nil { // the writer may stop before it has recorded the end of its transition
		unfinished := maps.Clone(record)
		unfinished["previous"] = must(json.Marshal(earlier))
		l.setRecord(unfinished)
		if got, refusal := l.tryBuild(writer); got != want {
			t.Errorf("after a restart, the first build has %s, and had %s; %s", got, want, refusal)
		}
		l.setRecord([]schemaRecord{record, unfinished}[r.IntN(2)])
	}
	got, refusal := l.tryBuild(reader, held)

	if refusal == "" && !slices.Equal(dataIn(got), dataIn(want)) {
		t.Errorf("the second build has %s, and the first one had %s", got, want)
	}
	if refusal != "" {
		if got, refusal := l.tryBuild(writer); got != want {
			t.Errorf("the first build now has %s, and had %s; %s", got, want, refusal)
		}
	}
	return refusal != ""
}

// schemaRecord has the members of schema.json.
type schemaRecord map[string]json.RawMessage

// awaitTransition waits until the running build has recorded that it has taken over, and returns that record.
func (l *lone) awaitTransition() (record schemaRecord) {
	l.t.Helper()
	eventually(l.t, "the end of the transition", func() bool {
		record = nil
		text, err := os.ReadFile(l.dir + "/data/schema.json")
		return err == nil && json.Unmarshal(text, &record) == nil && record["previous"] == nil && record["catching_up"] == nil
	})
	return record
}

func (l *lone) setRecord(record schemaRecord) {
	must(0, os.WriteFile(l.dir+"/data/schema.json", must(json.Marshal(record)), 0o600))
}

// tryJoining is like tryChanging, for a replica that joins a running one.
func (l *lone) tryJoining(cluster *lone, run runFunc, flags ...string) (answer, refusal string) {
	joining := func(ctx context.Context, _ []string, out, log io.Writer) int {
		return run(ctx, append([]string{"start", "--id=2", "--dir", l.dir + "/data", "--member=2=" + l.peers + "," + l.web,
			"--join", cluster.web, "--token-file", l.dir + "/token"}, flags...), out, log)
	}
	return l.tryChanging(joining)
}

// A joiner cannot rely on a schema, whichever revision of the library is in effect.
func TestJoinerWithARenamedField(t *testing.T) {
	t.Parallel()
	for _, flags := range [][]string{nil, {"--max-cluster-version=1"}} {
		l := newLone(t)
		l.start(keeping[fieldA](1, false), flags...)
		l.want("200", "POST /v1/call/put", `{"Value":{"A":77}}`)

		joiner := newLone(t)
		got, refusal := joiner.tryJoining(l, keeping[fieldB](1, false), flags...)
		if !strings.Contains(refusal, "$.Value.A") {
			t.Errorf("%q: the joiner answers %q, and its refusal is %q", flags, got, refusal)
		}
		if got, refusal := joiner.tryJoining(l, keeping[fieldA](1, false), flags...); !strings.Contains(got, "77") {
			t.Errorf("%q: the right build then answers %q; %s", flags, got, refusal)
		}
	}
}

// While a build takes over, it halts at a call of the earlier build whose data it would lose, and at no other.
func TestCallsOfTheEarlierBuild(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		peer, own variant
		value     string
		halts     bool
	}{
		{variantOf[fieldAB](), variantOf[fieldA](), `{"A":77,"B":0}`, false},
		{variantOf[fieldAB](), variantOf[fieldA](), `{"B":77}`, true},
		{variantOf[validated[fieldB]](), variantOf[validated[fieldA]](), `{"In":{"B":77}}`, true},
		{variantOf[onlyA](), variantOf[onlyA](), `{"B":77}`, false}, // the client has sent B without effect
	} {
		m := c.own.open()
		m.follow(c.peer.open())
		m.Apply(1, 0, c.peer.open().propose(c.value), nil)
		if err := m.Err(); (err != nil) != c.halts {
			t.Errorf("%s after %s: %v", c.own.name, c.peer.name, err)
		}
	}
}

// idSet is written in map order.
type idSet map[int]bool

func (s idSet) MarshalJSON() ([]byte, error) { return json.Marshal(slices.Collect(maps.Keys(s))) }

func (s *idSet) UnmarshalJSON(b []byte) error {
	var ids []int
	err := json.Unmarshal(b, &ids)
	*s = idSet{}
	for _, id := range ids {
		(*s)[id] = true
	}
	return err
}

// Whatever a client sends, neither the build that has accepted it nor one with an additional field may halt.
func TestAcceptedArgumentsAreExecuted(t *testing.T) {
	t.Parallel()
	type withSet struct {
		A   int64
		IDs idSet
	}
	type withFloat struct {
		A      int64
		IDs    idSet
		Weight float64
	}
	builds := []variant{variantOf[fieldA](), variantOf[withSet](), variantOf[withFloat]()}
	values := `{"A":1,"A":2} {"a":1,"A":2} {"A":1,"A":1} {"IDs":[10,50,10]} {"IDs":[3,2,1,2]} {"IDs":[7],"IDs":[8,9]}
		{"Weight":0.10000000000000001} {"Weight":25e-1}`

	for value := range strings.FieldsSeq(strings.Repeat(values+" ", 50)) { // map order varies
		for i, proposer := range builds {
			command := proposer.open().propose(value)
			if command == nil {
				continue
			}
			for _, own := range builds[i:] {
				m := own.open()
				m.Apply(1, 0, command, nil)
				if err := m.Err(); err != nil {
					t.Fatalf("%s from %s to %s: %v", value, proposer.name, own.name, err)
				}
			}
		}
	}
}

// migrating reads what onlyA has written, and stores it in another place and unit.
type migrating struct{ Tenths int64 }

func (m migrating) MarshalJSON() ([]byte, error) { return json.Marshal([]string{fmt.Sprint(m.Tenths)}) }

func (m *migrating) UnmarshalJSON(b []byte) error {
	if _, err := fmt.Sscanf(string(b), `["%d"]`, &m.Tenths); err == nil {
		return nil
	}
	var old onlyA
	err := json.Unmarshal(b, &old)
	m.Tenths = 10 * old.a
	return err
}

// extended is onlyA in a later build, which writes a member for display and one whose zero value is not empty.
type extended struct {
	a    int64
	wait span
}

type span time.Duration

func (s span) MarshalText() ([]byte, error) { return []byte(time.Duration(s).String()), nil }

func (s *span) UnmarshalText(b []byte) error {
	d, err := time.ParseDuration(string(b))
	*s = span(d)
	return err
}

func (e extended) MarshalJSON() ([]byte, error) {
	return json.Marshal(map[string]any{"A": e.a, "Wait": e.wait, "Display": fmt.Sprint("$", e.a)})
}

func (e *extended) UnmarshalJSON(b []byte) error {
	return json.Unmarshal(b, &struct {
		A    *int64
		Wait *span
	}{&e.a, &e.wait})
}

func TestMethodsMayChangeWithoutALoss(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		old, next   variant
		value, want string
	}{
		{variantOf[onlyA](), variantOf[migrating](), `{"A":7}`, `[["70"]]`},
		{variantOf[extended](), variantOf[onlyA](), `{"A":7}`, `[{"A":7}]`},
	} {
		writer := c.old.open()
		writer.Apply(1, 0, writer.propose(c.value), nil)
		var snapshot bytes.Buffer
		must(writer.Snapshot().WriteTo(&snapshot))

		m := c.next.open()
		err := m.Restore(&snapshot)
		got := fmt.Sprint(cmp.Or[any](err, string(m.Query((&machine.Call{Name: "all"}).Encode(), nil))))
		if !strings.Contains(got, c.want) {
			t.Errorf("%s from %s to %s: got %s, want %s", c.value, c.old.name, c.next.name, got, c.want)
		}
	}
}
