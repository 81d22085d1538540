package linearizability

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/kv"
)

// broken is a long history in which one read, late, is stale, in the company of
// many clients; and what was found.
func broken(t *testing.T, o options, seed uint64) (*History, Violation) {
	t.Helper()
	h := generate(o, seeded(seed))
	for i := h.Len() * 3 / 4; i < h.Len(); i++ {
		op := &h.ops[i]
		var c kv.Command
		var r kv.Reply
		if op.Outcome != OutcomeKnown || kv.DecodeCommand(op.Input, &c) != nil || kv.DecodeReply(op.Output, &r) != nil {
			continue
		}
		if c.Op == kv.OpGet && r.Status == kv.StatusOK && r.Version > 1 {
			r.Value = []byte("<b>never written</b>")
			op.Output = kv.AppendReply([]byte{}, &r)
			found := points(t, KV{}, h)
			if found.Verdict != Illegal || found.Violation.First != OpID(i) {
				t.Fatalf("not found: %v", found)
			}
			return h, found.Violation
		}
	}
	t.Fatal("no read to spoil")
	return nil, Violation{}
}

func TestPicture(t *testing.T) {
	for name, o := range map[string]options{
		"small":  {ops: 60, clients: 4, keys: 3, lossy: 10, refused: 3, sessions: true},
		"wide":   {ops: 4000, clients: 60, keys: 4, lossy: 20, refused: 3, sessions: true},
		"spread": {ops: 4000, clients: 8, keys: 400, lossy: 5, refused: 3},
	} {
		t.Run(name, func(t *testing.T) {
			h, violation := broken(t, o, 3)
			var page bytes.Buffer
			verdict, err := NewChecker(KV{}).Picture(&page, h, violation, PictureStepsMax)
			if err != nil || verdict == Ok {
				t.Fatalf("%s, %v", verdict, err)
			}
			text := page.String()
			if err := os.WriteFile(filepath.Join(t.ArtifactDir(), "linear.html"), page.Bytes(), 0o666); err != nil {
				t.Error(err)
			}
			if len(text) > 3<<20 {
				t.Errorf("%d bytes", len(text))
			}
			for _, outside := range []string{"src=", "href=", "@import", "url("} {
				if strings.Contains(text, outside) {
					t.Errorf("the page needs something from elsewhere: %s", outside)
				}
			}
			if n := strings.Count(text, "</script>"); n != 1 {
				t.Errorf("%d ends of scripts", n)
			}
			if strings.Contains(text, "<b>never") {
				t.Error("a value from the history is taken for HTML")
			}
			for _, part := range []string{"never written", "wrong answer", `"violation"`} {
				if !strings.Contains(text, part) {
					t.Errorf("the page lacks %q", part)
				}
			}
			// Same arguments, same page.
			var again bytes.Buffer
			if _, err := NewChecker(KV{}).Picture(&again, h, violation, PictureStepsMax); err != nil || again.String() != text {
				t.Errorf("a second picture is another one (%v)", err)
			}
		})
	}
}

// A picture shows those operations that have to do with the violation.
func TestPictureShowsTheGroup(t *testing.T) {
	var s script
	for i := range 40 {
		s.wrote(0, uint64(2*i+1), put("here", fmt.Sprint("h", i)), version(uint64(2*i+1)))
		s.wrote(1, uint64(2*i+2), put("elsewhere", fmt.Sprint("e", i)), version(uint64(2*i+2)))
	}
	s.read(2, 80, get("here"), value("h3", 7))
	violation := points(t, KV{}, &s.History).Violation
	var page bytes.Buffer
	if v, err := NewChecker(KV{}).Picture(&page, &s.History, violation, PictureStepsMax); v != Illegal || err != nil {
		t.Fatal(v, err)
	}
	if text := page.String(); !strings.Contains(text, "put here h7") || strings.Contains(text, "put elsewhere") {
		t.Error("the page shows other keys, or not those concerned")
	}
	// A scan ties them together.
	s.read(2, 80, kv.Command{Op: kv.OpScanPrefix}, kv.Reply{Items: []kv.Item{item("elsewhere", "e39", 80), item("here", "h39", 79)}})
	page.Reset()
	if v, err := NewChecker(KV{}).Picture(&page, &s.History, violation, PictureStepsMax); v != Illegal || err != nil {
		t.Fatal(v, err)
	}
	if text := page.String(); !strings.Contains(text, "put here h7") || !strings.Contains(text, "put elsewhere e7") {
		t.Error("the page leaves out what the scan ties together")
	}
}

// cachedSpans returns a slice of its own for the key "a", and appends for any other.
type cachedSpans struct {
	Register
	a []Span
}

func (m cachedSpans) Group() Model { return m }

func (m cachedSpans) Spans(dst []Span, key []byte) ([]Span, error) {
	if string(key) == "a" {
		return m.a, nil
	}
	return append(dst, Span{string(key), string(key) + "\x00"}), nil
}

func TestSpansMayBelongToTheModel(t *testing.T) {
	m := cachedSpans{a: []Span{{"a", "a\x00"}}}
	var h History
	h.Call(0, 0, []byte("a"))
	h.Call(1, 0, []byte("b"))
	_, err := NewChecker(m).groups(&h)
	if err != nil || m.a[0].From != "a" {
		t.Errorf("the model's spans have become %q: %v", m.a, err)
	}
}

// The search compares states as soon as two operations overlap.
func TestPictureOfOverlappingReadsIsIllegal(t *testing.T) {
	read := (&RegisterCall{Op: RegisterRead}).Input()
	var h History
	a, b := h.Call(0, 1, read), h.Call(1, 2, read)
	h.Return(a, 3, Found("", false))
	h.Return(b, 4, Found("", false))
	h.Return(h.Call(0, 5, read), 6, Found("never written", true))

	checker := NewChecker(Register{})
	whole, err := checker.Whole(&h, WholeStepsMax)
	if err != nil {
		t.Fatal(err)
	}
	verdict, err := checker.Picture(new(bytes.Buffer), &h, whole.Violation, PictureStepsMax)
	if verdict != Illegal || err != nil {
		t.Errorf("the verdict is %v, with the error %v", verdict, err)
	}
}
