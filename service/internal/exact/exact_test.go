package exact

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"math"
	"math/big"
	"net/netip"
	"os"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
)

// The drawn cases are the same in each run, unless -rapid.seed chooses others.
func TestMain(m *testing.M) {
	_, _ = flag.Set("rapid.seed", "1"), flag.Set("rapid.checks", testsize.Reduce("600", "3000"))
	os.Exit(m.Run())
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func encoded[T any](v *T) ([]byte, error) {
	b, _, err := Save(v, Options{CheckKeys: true})
	return b, err
}

// through decodes *v into a B.
func through[B, A any](v *A) (*B, error) {
	b, err := encoded(v)
	back := new(B)
	if err == nil {
		err = Verify(b, back)
	}
	return back, err
}

// color has names for only some of its values. renumbered has the same names for other values.
type (
	color      int
	renumbered int
)

var colors = []string{"none", "red", "blue"}

func (c color) MarshalText() ([]byte, error) { return []byte(colors[c]), nil }
func (c *color) UnmarshalText(b []byte) error {
	*c = color(slices.Index(colors, string(b)))
	return nil
}
func (c *renumbered) UnmarshalText(b []byte) error {
	*c = renumbered(10 * slices.Index(colors, string(b)))
	return nil
}

type link struct {
	Previous, Next *link
	Owner          *graph
	Value          int
}

type graph struct {
	First  *link
	ByName map[string]*link
	A, B   map[int]int
	Amount *big.Int
}

func newGraph(n int, amount *big.Int) *graph {
	g := &graph{ByName: map[string]*link{}, A: map[int]int{}, Amount: amount}
	g.B = g.A
	for i := range n {
		l := &link{Next: g.First, Owner: g, Value: i}
		if g.First != nil {
			g.First.Previous = l
		}
		g.First, g.ByName[fmt.Sprint(i%100)] = l, l
	}
	return g
}

func TestSharedObjectsAndCycles(t *testing.T) {
	for _, n := range []int{1, 3, testsize.Reduce(20_000, 200_000)} {
		g := newGraph(n, big.NewInt(5))
		back := must(through[graph](g))
		length := 0
		for l := back.First; l != nil; l = l.Next {
			length++
			if l.Value != n-length || l.Owner != back || (l.Next != nil && l.Next.Previous != l) {
				t.Fatalf("link %d of %d is %+v", length, n, l)
			}
		}
		if sum := Hash(g, false); length != n || back.ByName[fmt.Sprint((n-1)%100)] != back.First || Hash(back, false) != sum || IsTree(g, math.MaxInt64) {
			t.Errorf("%d of %d links, another hash, or a copy of the first", length, n)
		} else {
			back.ByName["0"].Value++
			if Hash(back, false) == sum {
				t.Error("the hash overlooks a change in a cycle")
			}
		}
		back.A[1] = 2
		if back.B[1] != 2 {
			t.Error("a shared map has been copied")
		}
	}
	// This unfolds to 2^200 links.
	var ladder *link
	for range 200 {
		ladder = &link{Previous: ladder, Next: ladder}
	}
	if back := must(through[link](ladder)); back.Next != back.Previous || Hash(back, false) != Hash(ladder, false) || IsTree(ladder, 1<<40) {
		t.Error("a ladder has changed")
	}
	one := big.NewInt(1)
	if Hash(&[]*big.Int{one, one}, false) != Hash(&[]*big.Int{one, big.NewInt(1)}, false) {
		t.Error("the hash depends on sharing, which a restore changes for a package's variables")
	}
}

func TestLargeMap(t *testing.T) {
	type record struct {
		Name string
		List []int
		Next *record
	}
	m := map[string]*record{"": nil}
	for i := range sortedMax + 7 {
		m[fmt.Sprint(i)] = &record{strings.Repeat("a", i%2), make([]int, i%3), &record{}}
	}
	back := must(through[map[string]*record](&m))
	if sum := Hash(&m, false); !reflect.DeepEqual(*back, m) || Hash(back, false) != sum {
		t.Error("the map has changed")
	} else {
		m["77"].Next.Name = "b"
		if Hash(&m, false) == sum {
			t.Error("the hash overlooks a change")
		}
	}
}

// indexed rebuilds its index when it is read.
type indexed struct {
	time.Time
	Items []string
	index map[string]int
	Hook  func()
}

func (x indexed) MarshalJSON() ([]byte, error) { return json.Marshal(x.Items) }
func (x *indexed) UnmarshalJSON(b []byte) error {
	err := json.Unmarshal(b, &x.Items)
	x.index = map[string]int{"items": len(x.Items)}
	return err
}

type generic[T any] struct {
	time.Time
	cache []T
}

func (g generic[T]) MarshalJSON() ([]byte, error)  { return g.Time.MarshalJSON() }
func (g *generic[T]) UnmarshalJSON(b []byte) error { return g.Time.UnmarshalJSON(b) }

// summed has only the method that completes it.
type summed struct {
	Items []int
	Sum   int `json:"-"`
}

func (s *summed) UnmarshalJSON(b []byte) error {
	type plain summed
	err := json.Unmarshal(b, (*plain)(s))
	for _, x := range s.Items {
		s.Sum += x
	}
	return err
}

func TestWhatIsLeftOut(t *testing.T) {
	type state struct {
		mu    sync.RWMutex
		Inner struct {
			Cache int `json:"-"`
		}
		Indexed map[string]indexed
		Generic generic[int]
		Summed  summed
	}
	s := &state{Indexed: map[string]indexed{"a": {Items: []string{"x"}, Hook: func() {}}}, Summed: summed{Items: []int{2, 3}}}
	sum := Hash(s, false)
	s.Inner.Cache, s.Generic.cache = 1, []int{1}
	s.mu.Lock()
	back := new(state)
	back.Inner.Cache = 7
	if err := Verify(must(encoded(s)), back); err != nil || back.Inner.Cache != 7 || back.Indexed["a"].index["items"] != 1 ||
		back.Summed.Sum != 5 || back.Generic.cache != nil || !back.mu.TryLock() || Hash(back, false) != sum || Hash(s, false) != sum {
		t.Errorf("restored %+v; error: %v", back, err)
	}
	if adopted := must(through[summed](&struct{ Items []int }{[]int{4, 5}})); adopted.Sum != 9 {
		t.Errorf("a type that has gained UnmarshalJSON is %+v", adopted)
	}
}

// fickle fails to write, fails to read, or reads something else.
type fickle struct{ text string }

func (f fickle) MarshalText() ([]byte, error) {
	if f.text == "panic" {
		panic("no")
	}
	return []byte(f.text), nil
}

func (f *fickle) UnmarshalText(b []byte) error {
	f.text = strings.ToLower(string(b))
	if f.text == "unreadable" {
		return errors.New("no")
	}
	return nil
}

func TestFailuresNameTheField(t *testing.T) {
	type loop []loop
	type state struct {
		Own   []fickle
		Loop  loop
		Zoned struct {
			time.Time
			Extra fmt.Stringer
		}
	}
	cyclic, extra := state{Loop: make(loop, 1)}, state{}
	cyclic.Loop[0], extra.Zoned.Extra = cyclic.Loop, time.Second
	for i, s := range []state{{Own: []fickle{{"panic"}}}, {Own: []fickle{{"unreadable"}}}, {Own: []fickle{{"Upper"}}}, cyclic, extra} {
		want := []string{"state.Own: panic", "state.Own: exact.fickle cannot be read", `state.Own: the methods`, "state.Loop: ", "Extra: it is an interface"}[i]
		if _, err := through[state](&s); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
		if _, sure, err := Save(&s, Options{CheckKeys: true}); sure && err == nil {
			t.Errorf("case %d is sure to be read", i)
		}
		Hash(&s, false)
	}
}

func TestWhatSaveCannotVouchFor(t *testing.T) {
	type key struct {
		ID     int
		Hidden int `json:"-"`
	}
	now := time.Now()
	doubts(t, map[key]int{{1, 1}: 1, {1, 2}: 2})
	doubts(t, map[time.Time]int{now.UTC(): 1, now.Round(0): 2, now: 3})
	doubts(t, make([][1 << 20]byte, 100))
}

func doubts[T any](t *testing.T, v T) {
	if b, sure, err := Save(&v, Options{CheckKeys: true}); sure || err != nil || Verify(b, new(T)) == nil {
		t.Errorf("%T: sure: %t; error: %v", v, sure, err)
	}
}

func changes[B, A any](t *testing.T, before A, want string) {
	t.Helper()
	after, err := through[B](&before)
	got := string(must(json.Marshal(after)))
	if err != nil {
		got = err.Error()
	}
	if !strings.Contains(got, want) {
		t.Errorf("%T to %T: got %s, want %s", before, *after, got, want)
	}
}

func TestChangesOfType(t *testing.T) {
	type v1 struct{ Count int32 }
	type v2 struct {
		v1
		Map   map[string]int
		List  []int
		Inner struct{ At time.Time }
		Color color
		Big   big.Int
	}
	changes[v2](t, v1{7}, `{"Count":7,`)
	changes[v1](t, v2{v1: v1{7}, Map: map[string]int{}, List: []int{}}, `{"Count":7}`)
	changes[v1](t, v2{List: []int{0}}, `data would be lost: exact.v1 lacks the field "List"`)
	changes[v1](t, v2{Color: 1}, `lacks the field "Color"`)
	changes[[]struct{ Total int }](t, []v1{{1}}, `lacks the field "Count"`)
	changes[struct {
		Total *int64 `json:"count"`
	}](t, v1{7}, `{"count":7}`)
	changes[struct{ Count float64 }](t, v1{7}, `{"Count":7}`)
	changes[struct{ Count *big.Int }](t, v1{7}, `{"Count":7}`)
	changes[struct{ Count int8 }](t, v1{300}, "field Count: ")
	changes[struct{ Count string }](t, v1{7}, "field Count: ")
	changes[[]v1](t, [2]*v1{{1}, {}}, `[{"Count":1},{"Count":0}]`)
	changes[[]v1](t, [2]*v1{{1}, nil}, "nil and zero")
	changes[map[int]int](t, map[int]*int{0: new(0)}, `{"0":0}`)
	changes[map[string]*int](t, map[string]int{"a": 0}, "nil and zero")
	changes[struct{ Count *int32 }](t, v1{}, "field Count: its type has changed")
	changes[float64](t, int64(1<<53+1), "does not fit")
	changes[float32](t, uint32(1<<24+1), "does not fit")
	changes[int64](t, float64(1<<62), "does not fit")
	changes[[3]int](t, []int{1, 2}, "does not fit")
	changes[[1]int](t, []int{1, 2}, "do not fit")
	changes[float32](t, 0.1, "does not fit")
	changes[[]renumbered](t, []color{0, 2, 7}, "[0,20,7]")
	changes[big.Rat](t, *big.NewInt(1), "big.Int does not fit")
	if back := must(through[shadowed](&struct{ holds }{holds{9}})); back.holds.NextID != 9 {
		t.Errorf("a field has moved to another of its name: %+v", back)
	}
}

// golden has each tag.
type golden struct {
	Flag   bool
	Int    int
	Uint   uint
	Small  float32
	Large  float64
	text   string
	Bytes  []byte
	Pair   [2]color
	Map    map[accounts][]int
	A, B   *posting
	Times  []time.Time
	Big    *big.Int
	Peer   netip.Addr
	Summed summed
}

func newGolden() *golden {
	at := time.Unix(1e12, 5)
	p := &posting{at.UTC(), 77}
	return &golden{true, -1, 2, 0.5, math.Inf(1), "\xff", []byte{}, [2]color{0, 1}, map[accounts][]int{{2}: nil, {1}: {}}, p, p,
		[]time.Time{{}, at.In(time.FixedZone("odd", 17)), at.In(must(time.LoadLocation("Europe/Berlin")))}, big.NewInt(-9),
		netip.MustParseAddr("::1"), summed{[]int{1}, 1}}
}

const goldenHash uint64 = 0x4c124805aaf1b385

// testdata/format1.bin must never be regenerated: snapshots have these bytes, and replicas compare this hash.
func TestFormat(t *testing.T) {
	want, back := must(os.ReadFile("testdata/format1.bin")), new(golden)
	if got := withoutNotes(newGolden()); string(got) != string(want) {
		t.Errorf("got %q", got)
	}
	if err := Decode(want, back); err != nil || describe(reflect.ValueOf(back)) != describe(reflect.ValueOf(newGolden())) ||
		Hash(back, false) != goldenHash {
		t.Errorf("restored %s, with the hash %#x; error: %v", describe(reflect.ValueOf(back)), Hash(back, false), err)
	}
	for n := range want {
		if Decode(want[:n], new(golden)) == nil {
			t.Errorf("%d bytes are accepted", n)
		}
	}
}

func frame(body string) []byte {
	return append(binary.LittleEndian.AppendUint64([]byte(Magic), uint64(len(Magic)+8+len(body))), body+"\x00"...)
}

func TestHostileBytes(t *testing.T) {
	type nest []nest
	type endless *endless
	list := func(n uint64) string { return string(binary.AppendUvarint([]byte{tagSlice}, n)) }
	for what, err := range map[string]error{
		"a huge count":       Decode(frame(list(1<<40)), new([]int)),
		"nested counts":      Decode(frame(strings.Repeat(list(1<<19), 1<<18)), new(nest)),
		"deep nesting":       Decode(frame(strings.Repeat(list(1), 1<<20)+"\x00"), new(nest)),
		"large elements":     Decode(frame(list(1<<20)+strings.Repeat("\x00", 1<<20)), new([][1 << 20]byte)),
		"endless pointers":   Decode(frame("\x01"), new(endless)),
		"a confused pointer": Decode(frame(list(1)+string([]byte{tagAgain, 0})), new([]*string)),
		"a confused map":     Decode(frame(string([]byte{tagMap, 1, tagZero, tagAgain, 0})), new(selfMap)),
	} {
		if err == nil {
			t.Errorf("%s is accepted", what)
		}
	}
}

type selfMap map[int]selfMap

func FuzzDecode(f *testing.F) {
	f.Add(must(encoded(newGolden())))
	f.Add(must(encoded(newGraph(3, big.NewInt(1)))))
	f.Fuzz(func(t *testing.T, b []byte) {
		if v := new(golden); Decode(b, v) == nil {
			Hash(v, false)
		}
		if g := new(graph); Decode(b, g) == nil && Hash(g, false) != Hash(must(through[graph](g)), false) {
			t.Error("the hash has changed")
		}
	})
}
