package machine

import (
	"bytes"
	"encoding/json"
	"math/big"
	"os"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/service/internal/values"
)

type stock struct{ Items map[string]int }

func newStock(t testing.TB, version uint32) *Machine {
	fresh := func() State { return &stock{map[string]int{"initial": 1}} }
	d := &Definition{State: reflect.TypeFor[stock](), Version: version, Hooks: func(State) Hooks { return Hooks{} }, Ops: map[string]*Op{
		"add": {Run: func(state State, _ Entry, name []byte) (Status, []byte) {
			s := state.(*stock)
			delete(s.Items, "initial")
			s.Items[string(name)]++
			return OK, strconv.AppendInt(nil, int64(s.Items[string(name)]), 10)
		}},
	}}
	m, err := New(d, fresh(), fresh, 10*time.Millisecond)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// The log and the snapshots of a service must stay readable, and equal builds must agree on the digest.
const (
	goldenRegister = "r\x09\x00\x00\x00\x00\x00\x00\x00"
	goldenCall     = "c\x01\x01\x03addrope"
	goldenSnapshot = "SWSV\x02\x13\x00\x00\x00\x91\x84\xea\xa5\xb4\xe9 |" +
		"\x02\t\x00\x01\x01\x01\x06\xed\xea\xa3\x99\xbd\xc3\xc2\xbcR\x02=1{\"Items\":{\"rope\":1}}"
	goldenFormat1 = "SWSV\x01\x13\x00\x00\x00\x02\t\x00\x01\x01\x01\x06\xed\xea\xa3\x99\xbd\xc3\xc2\xbcR\x02=1{\"Items\":{\"rope\":1}}"
	goldenDigest  = uint64(0x5d7d1bc50c0d80a4)
)

func TestFormats(t *testing.T) {
	call := Call{Session: 1, Serial: 1, Name: "add", Argument: []byte("rope")}
	if string(Register(9)) != goldenRegister || string(call.Encode()) != goldenCall {
		t.Errorf("commands %q and %q", Register(9), call.Encode())
	}
	m := newStock(t, 2)
	m.Apply(1, 5, []byte(goldenRegister), nil)
	m.Apply(2, 6, []byte(goldenCall), nil)
	m.Apply(3, 7, m.UpgradeCommand(2, 11), nil)
	snapshot, sum := m.Snapshot(), m.Digest()
	m.Apply(4, 8, []byte("c\x01\x02\x03addsail"), nil) // must not reach the snapshot
	var b bytes.Buffer
	if _, err := snapshot.WriteTo(&b); err != nil || b.String() != goldenSnapshot || sum != goldenDigest {
		t.Fatalf("snapshot %q (%v), digest %#x", &b, err, sum)
	}
	if err := m.Restore(&b); err != nil || m.Digest() != goldenDigest || len(m.State.(*stock).Items) != 1 {
		t.Errorf("restored %v (%v), digest %#x", m.State, err, m.Digest())
	}
	if reply := m.Apply(4, 8, []byte(goldenCall), nil); string(reply) != "=1" {
		t.Errorf("a retry after a restore: %q", reply)
	}
	if reply := m.Apply(5, 9+uint64(time.Hour/m.tick), []byte(goldenCall), nil); Status(reply[0]) != SessionUnknown {
		t.Errorf("a retry after an hour: %q", reply)
	}
	if err := newStock(t, 1).Restore(strings.NewReader(goldenSnapshot)); err == nil || !strings.Contains(err.Error(), "newer build") {
		t.Errorf("an older build: %v", err)
	}
	if err := m.Restore(strings.NewReader(goldenFormat1)); err != nil || m.Digest() != goldenDigest {
		t.Errorf("format 1: %v, digest %#x", err, m.Digest())
	}
	for n := range len(goldenSnapshot) {
		if m.Restore(strings.NewReader(goldenSnapshot[:n])) == nil {
			t.Errorf("a snapshot of %d bytes is accepted", n)
		}
	}
}

// A build may lack the fields of a snapshot, at any depth, only if they are empty.
func TestUnknownFields(t *testing.T) {
	type older struct {
		Text string
		Next *struct{ Int int8 }
		Own  int // only the reader has it
	}
	for text, loses := range map[string]bool{`{"Text":"a"}`: false, `{"Text":"a","Next":{"Int":1},"Map":{},"List":[]}`: false,
		`{"Flag":true}`: true, `{"List":[0]}`: true, `{"Map":{"a":[]}}`: true, `{"Next":{"Text":"a"}}`: true,
		`{"Time":"2020-01-01T00:00:00Z"}`: true} {
		var state everything
		if err := json.Unmarshal([]byte(text), &state); err != nil {
			t.Fatal(err)
		}
		restored := older{Own: 7}
		err := decodeState(must(json.Marshal(&state)), hashOf(reflect.ValueOf(&state).Elem()), &restored)
		if (err != nil) != loses || (!loses && (restored.Text != "a" || restored.Own != 7)) {
			t.Errorf("%s: restored %+v, %v", text, restored, err)
		}
	}
	renamed := strings.Replace(goldenSnapshot, "Items", "Goods", 1)
	if err := newStock(t, 2).Restore(strings.NewReader(renamed)); err == nil || !strings.Contains(err.Error(), `"Goods"`) {
		t.Errorf("a renamed field: %v", err)
	}
}

// A build of any version halts at a command that it lacks. A query never causes a halt.
func TestMissingCommand(t *testing.T) {
	call := (&Call{Name: "remove"}).Encode()
	for _, supported := range []uint32{1, 2} {
		m := newStock(t, supported)
		m.Query(call, nil)
		if m.Err() != nil {
			t.Error(m.Err())
		}
		if reply := m.Apply(1, 1, call, nil); Status(reply[0]) != NoSuchOp || m.Err() == nil {
			t.Errorf("a build of version %d: %q, %v", supported, reply, m.Err())
		}
	}
}

// No bytes crash a machine.
func FuzzBytes(f *testing.F) {
	for _, seed := range []string{goldenRegister, goldenCall, goldenSnapshot, "", "c\xff", "c\x00\x01\x00", "\xffupgrade"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		m := newStock(t, 2)
		if len(m.Apply(1, 1, b, nil)) == 0 || len(m.Query(b, nil)) == 0 {
			t.Error("no reply")
		}
		_ = m.Restore(bytes.NewReader(b))
	})
}

type everything struct {
	Flag   bool
	Int    int8
	Float  float64
	Text   string
	Bytes  []byte
	List   []int
	Array  [2]uint
	Map    map[string][]int
	Next   *everything
	Time   time.Time
	Big    big.Int
	Cached int `json:"-"`
}

// The default digest tells all these states apart, and a snapshot changes none of them.
func TestHash(t *testing.T) {
	seen := map[uint64]string{}
	for _, text := range []string{`{}`, `{"Flag":true}`, `{"Int":1}`, `{"Int":-1}`, `{"Float":0.5}`, `{"Text":"a"}`, `{"Text":"b"}`,
		`{"Bytes":"AA=="}`, `{"Bytes":"AAA="}`, `{"List":[0]}`, `{"List":[0,0]}`, `{"List":[0,1]}`, `{"List":[1,0]}`,
		`{"Array":[0,1]}`, `{"Array":[1,0]}`, `{"Map":{"":[]}}`, `{"Map":{"a":[1],"b":[2]}}`, `{"Map":{"a":[2],"b":[1]}}`,
		`{"Next":{}}`, `{"Next":{"Int":1}}`, `{"Time":"2020-01-01T00:00:00Z"}`, `{"Big":7}`} {
		var state, restored everything
		if err := json.Unmarshal([]byte(text), &state); err != nil {
			t.Fatal(err)
		}
		state.Cached = len(text)
		sum := hashOf(reflect.ValueOf(&state).Elem())
		if other, ok := seen[sum]; ok {
			t.Errorf("%s and %s have the same hash", text, other)
		}
		seen[sum] = text
		if err := decodeState(must(json.Marshal(&state)), sum, &restored); err != nil || hashOf(reflect.ValueOf(&restored).Elem()) != sum {
			t.Errorf("%s changes in a snapshot (%v)", text, err)
		}
	}
	older := struct{ Text string }{"a"}
	if seen[hashOf(reflect.ValueOf(&older).Elem())] != `{"Text":"a"}` {
		t.Error("fields that are not in use change the hash")
	}
	cycle := &everything{}
	cycle.Next = cycle
	if hashOf(reflect.ValueOf(cycle).Elem()) != 1 {
		t.Error("a cycle is not noticed")
	}
}

func TestRecordsOfADurableState(t *testing.T) {
	const format1, format2 = "\x01\x05\x02\x00\x00\x00\x00", "\x02\x06\x02\x07\x0b\x00\x00\x00\x00"
	record := []byte(format1)
	open := func() *Machine {
		m, err := New(&Definition{State: reflect.TypeFor[stock](), Hooks: func(State) Hooks {
			return Hooks{Committed: func() ([]byte, error) { return record, nil },
				Commit: func(b []byte) error { record = b; return nil }}
		}}, new(stock), nil, time.Millisecond)
		if err != nil {
			t.Fatal(err)
		}
		return m
	}
	m := open()
	index, term, _ := m.Applied()
	if cluster, digest := m.Anchor(); index != 5 || term != 2 || cluster != 0 || digest != 0 {
		t.Errorf("format 1 opens at %d@%d, with the anchor (%d, %d)", index, term, cluster, digest)
	}
	m.SetAnchor(7, 11)
	if err := m.Commit(6, 2); err != nil || m.Sync() != nil || string(record) != format2 {
		t.Errorf("the record is %q; error: %v", record, err)
	}
	if cluster, digest := open().Anchor(); cluster != 7 || digest != 11 {
		t.Errorf("format 2 opens with the anchor (%d, %d)", cluster, digest)
	}
}

// v0.3.0 has stored replies whose white space holds what their marshallers omit.
func TestStoredReplyLosesItsWhiteSpace(t *testing.T) {
	old := newStock(t, 1)
	old.Definition.Ops["add"].Run = func(State, Entry, []byte) (Status, []byte) {
		return OK, appendBlank([]byte(`"***"`), []byte("hunter2"))
	}
	old.Apply(1, 1, Register(newHistory), nil)
	stored := old.Apply(2, 1, []byte(goldenCall), nil)

	m := newStock(t, 1)
	m.Definition.JSON = true
	must(0, m.Restore(bytes.NewReader(must(snapshotOf(old)))))
	forwarded, _ := values.CutResult(stored)
	if retry := m.Apply(3, 1, []byte(goldenCall), nil); string(retry) != `="***"` || !bytes.Equal(forwarded, retry) {
		t.Errorf("a retry gets %q, and a client of a follower %q", retry, forwarded)
	}
}

// A running replica halts at a command that it cannot execute, whatever the reason.
func TestUnexecutableCommand(t *testing.T) {
	for want, op := range map[string]*Op{
		"lacks that command": {Read: true},
		"remove Since":       {Since: 2},
		"refuses its argument": {
			Run:    func(State, Entry, []byte) (Status, []byte) { return BadArgument, nil },
			Decode: func([]byte) (any, error) { return nil, strconv.ErrSyntax },
		},
	} {
		m := newStock(t, 2)
		m.Definition.Ops["add"] = op
		m.Apply(7, 1, (&Call{Name: "add"}).Encode(), nil)
		if err := m.Sync(); err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), `"add" of entry 7`) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestJSONSnapshotIsNotRounded(t *testing.T) {
	type state struct {
		Sum  map[string]float64
		Pair [2]int
	}
	m := &Machine{Definition: &Definition{State: reflect.TypeFor[state]()}, fresh: func() State { return new(state) }}
	for text, fits := range map[string]bool{`{"Sum":{"a":1200,"b":1e-7,"c":0.1,"d":-0}}`: true,
		`{"Sum":{"a":9007199254740993}}`: false, `{"Pair":[1,2,3]}`: false} {
		if _, err := m.load([]byte(text), 0); (err == nil) != fits {
			t.Errorf("%s: %v", text, err)
		}
	}
}

// These bytes must never change.
func TestFormatsOfRevision3(t *testing.T) {
	const (
		register = goldenRegister + "\x07\x00\x00\x00\x00\x00\x00\x00"
		call     = "w\x02\xff\xff\xff\xff\x0fu\x07\x00\x00\x00\x00\x00\x00\x00c\x02\x01\x03addrope"
		rejected = "ab cd\nEcode {}\nmessage"
	)
	c := Call{Session: 2, Serial: 1, Name: "add", Argument: []byte("rope"), AcceptedBy: 2, User: 7}
	status, text := Rejection{"code", "{}", "message", "ab cd"}.Encode()
	if string(RegisterFor(9, 7)) != register || string(c.Encode()) != call || status != 'W' || string(text) != rejected {
		t.Errorf("got %q, %q and %c%q", RegisterFor(9, 7), c.Encode(), status, text)
	}

	m := newStock(t, 2)
	for i, command := range []string{"v\x03", register, call} {
		m.Apply(uint64(i+1), 1, []byte(command), nil)
	}
	golden := must(os.ReadFile("testdata/revision3.bin"))
	if got := must(snapshotOf(m)); !bytes.Equal(got, golden) {
		t.Errorf("the snapshot is %q", got)
	}
	restored := newStock(t, 2)
	must(0, restored.Restore(bytes.NewReader(golden)))
	if reply := restored.Apply(4, 1, []byte(call), nil); string(reply) != "=1" {
		t.Errorf("a retry after a restore gets %q", reply)
	}
}

// Every release must read the length of the name in these calls.
func TestGoldenVetting(t *testing.T) {
	for vetting, want := range []string{"c\x00\x00\x03add7", "c\x00\x00\x83\x00add7", "c\x00\x00\x83\x80\x00add7"} {
		c := Call{Name: "add", Argument: []byte("7"), Vetting: Vetting(vetting)}
		back, ok := DecodeCall([]byte(want))
		if got := c.Encode(); string(got) != want || !ok || back.Name != c.Name || back.Vetting != c.Vetting {
			t.Errorf("got %q and %+v", got, back)
		}
	}

	m := newStock(t, 1)
	for question, want := range map[string]string{
		"":                    `{"refusal":"it does not understand the question","reading":null}`,
		"q\x01c\x00\x00\x01x": `{"refusal":"it lacks the command","reading":null}`,
	} {
		if got := m.Answer([]byte(question)); string(got) != want {
			t.Errorf("the answer to %q is %s", question, got)
		}
	}
}

// These bytes must never change.
func TestFormatsOfRevision5(t *testing.T) {
	founder := newStock(t, 1)
	founder.State = &stock{map[string]int{"rope": 7}}
	founder.Revisions()
	if _, command := cutStamp(founder.RevisionCommand(4)); string(command) != "v\x04" {
		t.Errorf("the command for an earlier revision is %q", command)
	}
	_, command := cutStamp(founder.RevisionCommand(5))
	golden := must(os.ReadFile("testdata/revision5-command.bin"))
	// The file is from v0.9.0, which has turned on fixed offsets. The snapshot below must keep them.
	want := bytes.Clone(golden)
	want[2+initialZonesOffset] = 0
	if !bytes.Equal(command, want) {
		t.Errorf("the command is %q", command)
	}

	m := newStock(t, 1)
	m.Apply(1, 1, golden, nil)
	m.Apply(2, 1, []byte("c\x00\x00\x03addrope"), nil)
	m.Apply(3, 1, golden, nil) // another leader may repeat it
	if got := must(snapshotOf(m)); !bytes.Equal(got, must(os.ReadFile("testdata/revision5.bin"))) {
		t.Errorf("the snapshot is %q", got)
	}
	if items := m.State.(*stock).Items; len(items) != 1 || items["rope"] != 8 || m.NeedsSnapshot() {
		t.Errorf("the state is %v, and NeedsSnapshot %t", items, m.NeedsSnapshot())
	}

	for n := 2 + initialPrefixBytes; n < len(golden); n++ {
		m := newStock(t, 1)
		m.Apply(1, 1, golden[:n], nil)
		if m.Err() == nil {
			t.Errorf("the first %d bytes are accepted", n)
		}
	}
}
