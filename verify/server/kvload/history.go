package kvload

import (
	"context"
	"fmt"
	"slices"
	"sort"
	"strconv"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/serversim"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/kv"
)

// change is one change to one key.
type change struct {
	index, version uint64
	key            string
	value          string // shortened; see brief
	bytes          int    // of the whole value
	gone           kv.Gone
}

func (c change) String() string {
	return fmt.Sprintf("%s=%s%s (version %d, index %d)", c.key, c.value, c.gone, c.version, c.index)
}

// number returns the number of the write whose value c has, or a counter's value.
func (c change) number() int {
	text, _, _ := strings.Cut(strings.TrimPrefix(c.value, "w"), "-")
	n, _ := strconv.Atoi(text)
	return n
}

func changeOf(index uint64, c *kv.Change) change {
	return change{index, c.Version, string(c.Key), brief(string(c.Value)), len(c.Value), c.Gone}
}

// history is what one cluster's state machines have done. The workload's lock guards it.
type history struct {
	cluster *serversim.Cluster
	parent  *history
	changes []change        // in order
	times   []time.Duration // when each was first applied
	// base is the index of the parent's state that this history began with, if based is set.
	base     uint64
	based    bool
	epoch    uint64   // the index of its fork
	forked   uint64   // like epoch, but as of the latest entry that was applied
	restored uint64   // the highest index at which a replica's feed of changes has begun
	expiring []*write // the acknowledged writes of new keys with a TTL
	// attemptLock is set until a client has taken the lock after all others have stopped.
	attemptLock func(context.Context) error
}

func (l *workload) historyOf(c *serversim.Cluster) *history {
	l.mu.Lock()
	defer l.mu.Unlock()
	find := func(c *serversim.Cluster) *history {
		if i := slices.IndexFunc(l.histories, func(h *history) bool { return h.cluster == c }); i >= 0 {
			return l.histories[i]
		}
		return nil
	}
	if find(c) == nil {
		l.histories = append(l.histories, &history{cluster: c, parent: find(c.Parent)})
	}
	return find(c)
}

// from returns the position of the first change at or after an index.
func (h *history) from(index uint64) int {
	return sort.Search(len(h.changes), func(i int) bool { return h.changes[i].index >= index })
}

// stateAt returns the last change, up to an index, of each existing key with a prefix that begins with the cluster's name.
func (h *history) stateAt(index uint64, prefix string) map[string]change {
	state := map[string]change{}
	for _, c := range h.changes {
		switch {
		case c.index > index || !strings.HasPrefix(c.key, prefix):
		case c.gone != "":
			delete(state, c.key)
		default:
			state[c.key] = c
		}
	}
	return state
}

// inherited returns the changes that the history's first state contained.
func (h *history) inherited() []change {
	if h.parent == nil {
		return nil
	}
	all := append(h.parent.inherited(), h.parent.changes...)
	return slices.DeleteFunc(all, func(c change) bool { return c.index > h.base })
}

// tap observes one state machine, and checks that it agrees with the others.
type tap struct {
	load    *workload
	process *serversim.Process
	machine *kv.Machine
	history *history
	next    kv.Observer
	pending []change
	applied uint64
}

func (t *tap) Changed(c kv.Change) {
	t.pending = append(t.pending, changeOf(0, &c))
	if string(c.Key) == canary {
		t.pending[len(t.pending)-1].value = canaryValue
	}
	t.next.Changed(c)
}

func (t *tap) Restored(index uint64) {
	t.history = t.load.historyOf(t.process.ClusterAt(index))
	t.load.mu.Lock()
	t.history.restored = max(t.history.restored, index)
	if h := t.history; index > 0 && t.process.Alive() {
		_, epoch := t.machine.History()
		// If the first state to be seen is the fork's, the survivor had none of its parent's changes.
		if !h.based && (h.parent == nil || epoch <= h.parent.epoch) {
			h.base = index
		} else if h.parent != nil && len(h.changes) == 0 { // a recovery may go back from the state's file to a snapshot
			h.base = min(h.base, index)
		}
		h.based, h.epoch = true, max(h.epoch, epoch)
	}
	t.load.mu.Unlock()
	t.applied = index
	t.process.AwaitApply()
	t.next.Restored(index)
}

func (t *tap) Applied(index uint64) {
	for i := range t.pending {
		t.pending[i].index = index
	}
	if t.process.Alive() {
		t.checkUncommitted(index)
		t.compare(index)
	}
	t.applied, t.pending = index, nil
	t.process.AwaitApply()
	t.next.Applied(index)
}

// checkUncommitted reports a violation if a persistent store applies an entry that its last batch claims to include. A
// crash between the two would lose that entry, but faults rarely strike in so short a time.
func (t *tap) checkUncommitted(index uint64) {
	if committed, _, ok := t.machine.Applied(); ok && index <= committed {
		t.load.world.Fail(plan.Agreement, fmt.Sprintf("%v applies entry %d after it has committed a batch up to entry %d",
			t.process, index, committed))
	}
}

func (t *tap) compare(index uint64) {
	l, h := t.load, t.history
	l.mu.Lock()
	defer l.mu.Unlock()
	_, epoch := t.machine.History()
	h.forked = max(h.forked, epoch)
	h.based = true
	if h.parent != nil && index <= h.base { // an interrupted recovery applies inherited entries again
		return
	}
	known := h.changes[h.from(t.applied+1):]
	if len(known) == 0 {
		h.changes = append(h.changes, t.pending...)
		h.times = append(h.times, slices.Repeat([]time.Duration{l.world.Now()}, len(t.pending))...)
		return
	}
	known = h.changes[h.from(t.applied+1):h.from(known[0].index+1)]
	if !slices.Equal(known, t.pending) {
		l.world.Fail(plan.Agreement, fmt.Sprintf("after index %d, %v has made the changes %v, but a replica had made %v before",
			t.applied, t.process, t.pending, known))
	}
}

// A value is "w", the number of its write, a dash, its length, and padding. A counter's value is a number.

func newValue(number, padding int) string {
	return fmt.Sprintf("w%d-%d", number, padding) + strings.Repeat(".", padding)
}

// brief strips the padding of an intact value.
func brief(value string) string {
	head := strings.TrimRight(value, ".")
	if _, length, ok := strings.Cut(head, "-"); ok && length != strconv.Itoa(len(value)-len(head)) {
		return fmt.Sprintf("damaged(%.20s, %d bytes)", value, len(value))
	}
	return head
}
