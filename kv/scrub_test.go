package kv

import (
	"fmt"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/session"
)

// scrubAll makes one pass, and returns its number of steps.
func scrubAll(m *Machine) (steps int, err error) {
	for cursor := []byte(nil); steps == 0 || (len(cursor) > 0 && err == nil); steps++ {
		cursor, err = m.Scrub(cursor)
	}
	return steps, err
}

// The digest is incremental, so only Scrub can notice these.
func TestScrubFindsFlippedBits(t *testing.T) {
	const n = 2*scrubItems + 500
	s := newStore(t, DefaultLimits()).latest()
	s.fill("k", n, 8, 0)
	for range scrubItems + 1 {
		s.register()
	}
	var sessions []*session.Session
	s.table.Ascend(func(x *session.Session) bool {
		sessions = append(sessions, x)
		return true
	})
	before := s.Digest()
	if steps, err := scrubAll(s.Machine); err != nil || steps != 5 {
		t.Fatalf("a pass over an intact state takes %d steps, and ends with %v", steps, err)
	}
	flips := map[string]func(){
		"first session": func() { sessions[0].Serial ^= 1 },
		"last session":  func() { sessions[scrubItems].Serial ^= 1 },
	}
	for _, i := range []int{0, scrubItems - 1, scrubItems, n - 1} {
		r := *s.records.get(fmt.Appendf(nil, "k%06d", i)) // its slices are the stored bytes
		flips[fmt.Sprint("value ", i)] = func() { r.value[3] ^= 4 }
		flips[fmt.Sprint("key ", i)] = func() { r.key[6] ^= 1 }
	}
	for name, flip := range flips {
		flip()
		if _, err := scrubAll(s.Machine); err == nil || s.Digest() != before {
			t.Errorf("%s: Scrub returns %v, and the digest is %x instead of %x", name, err, s.Digest(), before)
		}
		flip()
	}
}

func TestScrubOfAnEngine(t *testing.T) {
	for name, damage := range map[string]func(*countingEngine){
		"lost key": func(e *countingEngine) { e.pairs.DeleteMax() },
		"changed value": func(e *countingEngine) {
			pair, _ := e.pairs.Max()
			e.pairs.ReplaceOrInsert([2]string{pair[0], pair[1] + "x"})
		},
	} {
		engine := newCountingEngine()
		s := (&store{Machine: NewOn(DefaultLimits(), engine), t: t}).latest()
		s.fill("k", 300, 8, 0)
		if _, err := scrubAll(s.Machine); err != nil {
			t.Fatal(err)
		}
		damage(engine)
		if _, err := scrubAll(s.Machine); err == nil || s.Err() != nil {
			t.Errorf("%s: Scrub returns %v, and Err %v", name, err, s.Err())
		}
	}
}
