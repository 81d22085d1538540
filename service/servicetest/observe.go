package servicetest

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/seaworthy-raft/seaworthy/service/internal/machine"
)

// tally counts the outcomes of each operation, so that a user notices arguments that are always rejected.
type tally map[string]*outcomes

type outcomes struct {
	all, succeeded atomic.Int64

	mu         sync.Mutex
	rejections map[string]int // by kind
}

const kindsMax = 8

// reject counts an error. Its kind is the text before any colon, without the numbers.
func (o *outcomes) reject(message []byte) {
	kind, _, _ := strings.Cut(numbers.ReplaceAllString(string(message), "N"), ": ")
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.rejections[kind] == 0 && len(o.rejections) >= kindsMax {
		kind = "(others)"
	}
	o.rejections[kind]++
}

var numbers = regexp.MustCompile(`\d+`)

// newTally logs the counts when the test and its parallel subtests have ended.
func newTally[S any](t *testing.T, c *calls[S]) tally {
	counts := tally{}
	for name := range c.definition.Ops {
		counts[name] = &outcomes{rejections: map[string]int{}}
	}
	t.Cleanup(func() {
		for _, name := range slices.Sorted(maps.Keys(counts)) {
			if all, succeeded := counts[name].all.Load(), counts[name].succeeded.Load(); succeeded > 0 {
				t.Logf("%s has succeeded in %.1f%% of its calls", name, 100*float64(succeeded)/float64(all))
			} else if all > 0 {
				t.Logf("%s has never succeeded, so it is hardly tested; set Options.Arguments", name)
			}
			for _, kind := range slices.Sorted(maps.Keys(counts[name].rejections)) {
				t.Logf("  %.1f%% were rejected with %.80q", 100*float64(counts[name].rejections[kind])/float64(counts[name].all.Load()), kind)
			}
		}
	})
	return counts
}

// observed is a machine that notices a command which changes the state and then returns an error.
type observed[S any] struct {
	*machine.Machine[S]
	mistake error
}

func observe[S any](m *machine.Machine[S], counts tally) *observed[S] {
	o, definition := &observed[S]{Machine: m}, *m.Definition
	m.Definition, definition.Ops = &definition, maps.Clone(definition.Ops)
	for name, plain := range definition.Ops {
		op := *plain
		op.Run = func(state *S, e machine.Entry, argument []byte) (machine.Status, []byte) {
			var before uint64
			if !op.Read {
				before = m.Digest()
			}
			status, result := plain.Run(state, e, argument)
			r, rejected := machine.RejectionOf(status, result)
			if counts[name].all.Add(1); status == machine.OK {
				counts[name].succeeded.Add(1)
			} else if rejected {
				counts[name].reject([]byte(r.Message))
			}
			if rejected && !op.Read && m.Digest() != before {
				o.mistake = fmt.Errorf("%s has changed the state and then returned the error %q; validate before changing anything",
					name, r.Message)
			}
			return status, result
		}
		definition.Ops[name] = &op
	}
	return o
}
