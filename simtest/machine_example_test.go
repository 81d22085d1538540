package simtest_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"testing"

	"github.com/seaworthy-raft/seaworthy/simtest"
)

// stock counts items. A command such as "rope -2" changes a count, and a query is the name of an item.
type stock struct{ counts map[string]int }

func (s *stock) Apply(_, _ uint64, command, reply []byte) []byte {
	var item string
	var change int
	if _, err := fmt.Sscan(string(command), &item, &change); err != nil || s.counts[item]+change < 0 {
		return append(reply, "refused"...)
	}
	s.counts[item] += change
	if s.counts[item] == 0 {
		delete(s.counts, item)
	}
	return append(reply, "ok"...)
}

func (s *stock) Query(item, reply []byte) []byte { return fmt.Append(reply, s.counts[string(item)]) }

func (s *stock) Snapshot() io.WriterTo {
	text, _ := json.Marshal(s.counts) // A map of numbers can always be encoded.
	return bytes.NewReader(text)
}

func (s *stock) Restore(r io.Reader) error {
	clear(s.counts) // Without this line, the test reports "Restore keeps old state: field counts".
	return json.NewDecoder(r).Decode(&s.counts)
}

// testStock is the whole test. Name it TestStock in your own package.
func testStock(t *testing.T) {
	item := func(r *rand.Rand) []byte { return []byte([]string{"rope", "sail", "tar"}[r.IntN(3)]) }
	simtest.Machine(t, simtest.Spec[*stock]{
		New:     func() *stock { return &stock{counts: map[string]int{}} },
		Command: func(r *rand.Rand) []byte { return fmt.Appendf(nil, "%s %d", item(r), r.IntN(5)-2) },
		Query:   item,
	})
}

// A constructor and random commands are enough to test a state machine under crashes, partitions and snapshots.
func ExampleMachine() {
	_ = testStock // It needs the *testing.T of go test.
	// Output:
}
