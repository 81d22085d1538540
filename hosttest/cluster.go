package hosttest

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/seaworthy-raft/seaworthy/core"
)

// Cluster checks the replicas of one Raft group. It keeps their logs and a hash of every message in memory, so it suits
// only tests.
type Cluster struct {
	report func(rule, format string, args ...any)

	// mu guards the rest, and all Processes.
	mu      sync.Mutex
	stopped bool       // a rule was violated, or the test has ended
	found   *violation // waits for unlock to report it
	off     map[*rule]bool
	seen    [situationCount]bool
	checked [checkedActCount]int
	// replicaHost means that the host has made a call that is meant for hosts of package replica.
	replicaHost bool
	// reportedApplied means that some core has got Input.Applied, and reportOverdue that one has long waited for that.
	reportedApplied, reportOverdue bool

	replicas  map[core.ReplicaID]*member
	leaders   map[core.Term]core.ReplicaID
	committed map[core.Index]committedEntry
	// commitTerm is the term of the latest committed entry.
	commitTerm core.Term
	snapshots  map[core.EntryID][]core.Snapshot // those that hosts have reported as taken
	chunks     map[chunkID]uint64               // the hashes of their bytes in transit
	states     map[core.Index]state             // by the index of the last command
	// answered is the latest entry whose client was told of its success.
	answered core.Index
}

// member is what outlives the starts of one replica.
type member struct {
	starts map[core.Boot]*Process
	latest *Process
	events [topicCount]events
	// syncs stands for Synced, and applies for Applied and its siblings.
	syncs, applies optionalCall
}

// committedEntry is an entry that a core has delivered in Ready.Committed.
type committedEntry struct {
	position
	time    uint64
	kind    core.EntryKind
	replica core.ReplicaID // the first to commit it
}

type violation struct {
	rule *rule
	text string
}

// New returns a Cluster that passes its first violation to fail, and then stops checking. fail has the signature of
// progsim's World.Failf. It is called on the goroutine whose call reveals the mistake.
//
// Such a Cluster does not know when the test ends. Pass it to progsim's World.Attach, or call Checked at the end.
func New(fail func(rule, format string, args ...any)) *Cluster {
	return &Cluster{
		report:    fail,
		off:       map[*rule]bool{},
		replicas:  map[core.ReplicaID]*member{},
		leaders:   map[core.Term]core.ReplicaID{},
		committed: map[core.Index]committedEntry{},
		snapshots: map[core.EntryID][]core.Snapshot{},
		chunks:    map[chunkID]uint64{},
		states:    map[core.Index]state{},
	}
}

// TB is the part of testing.TB that Test uses. It keeps package testing out of programs that import this package.
type TB interface {
	Errorf(format string, args ...any)
	Logf(format string, args ...any)
	Failed() bool
	Cleanup(func())
}

// Test returns a Cluster that fails t at the first violation, or at its end if Checked returns an error. If t passes, it
// logs Checked and Unseen. Call Test before you start the replicas, so that the cleanup functions that stop them run
// first.
func Test(t TB) *Cluster {
	c := New(func(rule, format string, args ...any) {
		t.Errorf("hosttest: %s: %s", rule, fmt.Sprintf(format, args...))
	})

	t.Cleanup(func() {
		c.mu.Lock()
		c.stopped = true
		c.mu.Unlock()

		skipper, canSkip := t.(interface{ Skipped() bool })
		if t.Failed() || (canSkip && skipper.Skipped()) {
			return
		}
		checked, err := c.Checked()
		if err != nil {
			t.Errorf("%v", err)
			return
		}

		t.Logf("%s", checked)
		missed := c.Unseen()
		if len(missed) > 0 {
			t.Logf("hosttest found no violation, but this test did not exercise:\n  %s", strings.Join(missed, "\n  "))
		}
	})
	return c
}

// Without turns off the rules with these names, for a test that breaks them on purpose. It panics on an unknown name.
func (c *Cluster) Without(names ...string) {
	c.mu.Lock()
	defer c.mu.Unlock()

	for _, name := range names {
		i := slices.IndexFunc(rules, func(r *rule) bool { return r.name == name })
		if i < 0 {
			panic(fmt.Sprintf("hosttest: there is no rule %q; the package's documentation lists the names", name))
		}
		c.off[rules[i]] = true
	}
}

// Process returns the checker for one start of one replica. If c is nil, so is the result.
func (c *Cluster) Process() *Process {
	if c == nil {
		return nil
	}
	return &Process{cluster: c}
}

// raise makes v the violation that unlock reports, unless it is not the first, or its rule is off.
func (c *Cluster) raise(v *violation) {
	if c.stopped || c.off[v.rule] {
		return
	}
	c.stopped = true
	c.found = v
}

// unlock releases c.mu, and then reports a violation that was found meanwhile. The report may block, or call Unseen.
func (c *Cluster) unlock() {
	found := c.found
	c.found = nil
	c.mu.Unlock()

	if found != nil {
		c.report(found.rule.name, "%s", found.text)
	}
}

// compare checks the leadership and the commits of p's latest step against those of the other replicas.
func (c *Cluster) compare(p *Process) {
	out := &p.out
	if out.LeaderChanged && out.Leader == p.id {
		other, led := c.leaders[out.Term]
		if led && other != p.id {
			p.fail(electionSafety, "it leads term %d, which replica %d has led too", out.Term, other)
		}
		c.leaders[out.Term] = p.id
		c.seen[sawSecondLeader] = len(c.leaders) > 1
	}

	for i := range out.Committed {
		e := &out.Committed[i]
		other, known := c.committed[e.Index]
		if known && other.position != positionOf(e) {
			p.fail(stateMachineSafety, "it commits entry %v with digest %x, but replica %d has committed %v with digest %x",
				e.EntryID, e.Digest, other.replica, other.EntryID, other.digest)
		}
		if known {
			continue
		}

		c.committed[e.Index] = committedEntry{position: positionOf(e), time: e.Time, kind: e.Kind, replica: p.id}
		c.commitTerm = max(c.commitTerm, e.Term)
		if e.Kind == core.EntryConfiguration {
			c.seen[sawMembershipChange] = true
		}
	}
}
