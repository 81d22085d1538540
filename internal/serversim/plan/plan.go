// Package plan describes a run of the whole server: what a seed decides before it, and its result. It does not import
// the server, so that simrun can handle plans without linking the code under test.
package plan

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/engine"
)

// Format is the version of a plan's JSON encoding. [Plan.Migrate] converts the earlier ones.
const Format = 3

const oldVersionMax = 3

// Plan holds the settings and the fault schedule of a run. Durations are nanoseconds in JSON.
type Plan struct {
	Format int `json:"format"`
	// Family names the shape that the plan was drawn with. It has no effect on the run.
	Family string `json:"family,omitempty"`
	// Seed determines everything that the plan leaves open: requests, latencies and the order of goroutines.
	Seed     uint64 `json:"seed"`
	Replicas int    `json:"replicas"`
	// Duration is how long clients run. Recovery is checked afterwards.
	Duration time.Duration `json:"duration"`
	// Pause is the mean time between two requests of a client.
	Pause    time.Duration `json:"pause"`
	Latency  time.Duration `json:"latency"`
	SyncTime time.Duration `json:"sync_time"`
	// SnapshotBytes is server.Config's. Tight makes the limits on queues and messages small enough to be reached.
	SnapshotBytes uint64 `json:"snapshot_bytes"`
	Tight         bool   `json:"tight"`
	// Large makes some values tens of kilobytes long.
	Large bool `json:"large"`
	// Service replaces the key-value store with a program of package service.
	Service bool `json:"service,omitempty"`
	// Sessions replaces the store with a plain state machine under server.Config.Sessions.
	Sessions bool `json:"sessions,omitempty"`
	// Groups, if not zero, replaces the store with that many groups of package multiraft. Each has Replicas members,
	// and there are one or two more hosts than that; see Hosts.
	Groups int `json:"groups,omitempty"`
	// Durable gives the state machine its own disk. The store then runs on bbolt.
	Durable bool `json:"durable,omitempty"`
	// Secure turns on TLS and tokens.
	Secure bool `json:"secure,omitempty"`
	// NoSockets hides the descriptors of connections, so that the transport cannot write to them directly.
	NoSockets bool `json:"no_sockets,omitempty"`
	// DropsErrors makes the state machines ignore the errors of the streams through which they write and read snapshots.
	DropsErrors bool `json:"drops_errors,omitempty"`
	// Short, if not empty, makes this a short run, and names the protocol of its clients. Those send requests only in volleys
	// around the steps. Processes restart at once, and the run does not end in calm.
	Short Protocol `json:"short,omitempty"`
	// Dense gives the run many requests in flight, and faults in quick succession.
	Dense bool `json:"dense,omitempty"`
	// QuotaBytes, if not zero, bounds the size of the store.
	QuotaBytes uint64 `json:"quota_bytes,omitempty"`
	// OldVersion, if not zero, is the highest cluster version that the replicas support before the step Upgrade.
	OldVersion uint32  `json:"old_version,omitempty"`
	Options    Options `json:"options,omitzero"`
	// Limits lowers some of [Limits], by name. Names that this build lacks are ignored, so that a saved plan outlives them.
	Limits map[string]int64 `json:"limits,omitempty"`

	Steps Steps `json:"steps"`
}

// Options are the settings of the replicas that most plans leave alone.
type Options struct {
	// SnapshotInterval, LogMemoryPercent and RetainSnapshots are server.Config's.
	SnapshotInterval time.Duration `json:"snapshot_interval,omitempty"`
	LogMemoryPercent uint32        `json:"log_memory_percent,omitempty"`
	RetainSnapshots  int           `json:"retain_snapshots,omitempty"`
	// SnapshotDir keeps the snapshots apart from the log.
	SnapshotDir bool `json:"snapshot_dir,omitempty"`
	// Volume, if not empty, is the directory of a volume that has space for the snapshots and only a few segments: "/" for
	// the data directory, or "/log".
	Volume string `json:"volume,omitempty"`
	// OwnStorage keeps the log in a server.Config.Storage, on another volume, and leaves the data directory little space.
	OwnStorage bool `json:"own_storage,omitempty"`
	// Record makes each process record its inputs, which are replayed when it exits.
	Record   bool `json:"record,omitempty"`
	NoLeases bool `json:"no_leases,omitempty"`
	// ExcessDrift configures leases for less drift than the clocks have.
	ExcessDrift bool `json:"excess_drift,omitempty"`
	// Unlisted gives the list of founders to the first of them only.
	Unlisted bool `json:"unlisted,omitempty"`
	// Tick, ElectionTicks and HeartbeatTicks are server.Config's.
	Tick           time.Duration `json:"tick,omitempty"`
	ElectionTicks  uint32        `json:"election_ticks,omitempty"`
	HeartbeatTicks uint32        `json:"heartbeat_ticks,omitempty"`
}

// Steps is the schedule of a plan.
type Steps []Step

// Step is a fault or an operator's procedure. Procedures run one at a time, so they may begin later than At.
type Step = engine.Step

// Leader is the Target that selects whichever member leads at the time.
const Leader = engine.Active

// Kind is a type of step.
type Kind = engine.Kind

// Has reports whether the plan has a step of a kind.
func (p *Plan) Has(k Kind) bool {
	return slices.ContainsFunc(p.Steps, func(s Step) bool { return s.Kind == k })
}

// ElectionTimeout returns the least election timeout of the replicas.
func (p *Plan) ElectionTimeout() time.Duration {
	const defaultTick, defaultTicks = 10 * ms, 30
	return cmp.Or(p.Options.Tick, defaultTick) * time.Duration(cmp.Or(p.Options.ElectionTicks, defaultTicks))
}

// BeginsOnTime reports whether a step begins at its time. Otherwise it waits for the operator's earlier procedures.
func (p *Plan) BeginsOnTime(s Step) bool {
	row := RowOf(s.Kind)
	return row.Class == Fault || (row.Prompt && p.Short != "")
}

// Describe implements engine.Plan.
func (p *Plan) Describe(s Step) string {
	text := Name(s)
	if RowOf(s.Kind).Target != Everything {
		text += " at " + p.describeTarget(s)
	}
	if s.On != "" {
		text += fmt.Sprintf(", %v after %s %d,", s.After, s.On, s.Count)
	}
	return fmt.Sprint(text, " for ", s.For)
}

func (p *Plan) describeTarget(s Step) string {
	noun, count := p.targets(s)
	ordinals := []string{"first", "second", "third", "fourth", "fifth", "sixth"}
	switch {
	case s.Target == Leader && s.On != "" && !Frequent(s.On):
		return "whichever " + noun + " reaches the moment"
	case s.Target == Leader && RowOf(s.Kind).Target != Group:
		return "the leader"
	case s.Target < min(count, len(ordinals)):
		return fmt.Sprintf("the %s %s", ordinals[max(s.Target, 0)], noun)
	}
	return fmt.Sprintf("%s %d, counting in a circle", noun, s.Target+1)
}

// targets returns what the target of a step selects among, and how many of those a run begins with.
func (p *Plan) targets(s Step) (noun string, count int) {
	switch target := RowOf(s.Kind).Target; {
	case target == Group:
		return "group", p.Groups
	case target == Replica || p.Groups == 0:
		return "member", p.Replicas
	}
	return "host", p.Hosts()
}

// Hosts returns the number of hosts in a plan with Groups.
func (p *Plan) Hosts() int { return min(p.Replicas+1+p.Groups%2, 6) }

// Schedule implements engine.Plan.
func (p *Plan) Schedule() (uint64, []Step) { return p.Seed, p.Steps }

// WithSchedule implements engine.Plan.
func (p *Plan) WithSchedule(seed uint64, steps []Step) engine.Plan {
	q := *p
	q.Seed, q.Steps = seed, steps
	return &q
}

// Simpler implements engine.Plan.
func (p *Plan) Simpler() (plans []engine.Plan) {
	add := func(applies bool, change func(*Plan)) {
		if q := *p; applies {
			change(&q)
			plans = append(plans, &q)
		}
	}

	// Unless members come or go, this changes only how the targets are described.
	reduced := slices.Clone(p.Steps)
	for i, s := range reduced {
		if _, count := p.targets(s); s.Target != Leader {
			reduced[i].Target %= count
		}
	}
	add(!slices.Equal(reduced, p.Steps), func(q *Plan) { q.Steps = reduced })
	for _, limits := range p.fewerLimits() {
		add(true, func(q *Plan) { q.Limits = limits })
	}
	add(p.Options.Volume != "", func(q *Plan) { q.Options.Volume = "" })
	add(p.Options.OwnStorage, func(q *Plan) { q.Options.OwnStorage = false })
	add(p.Options.ElectionTicks != 0 && p.Short == "", func(q *Plan) { q.Options.setTiming(0, 0, 0) })
	add(p.DropsErrors, func(q *Plan) { q.DropsErrors = false })
	add(p.Large, func(q *Plan) { q.Large = false })
	add(p.Tight, func(q *Plan) { q.Tight = false })
	add(p.Replicas > 3, func(q *Plan) { q.Replicas = 3 })
	return plans
}

// Check returns an error if a plan, which a user may have edited, cannot be run.
func (p *Plan) Check() error {
	within := func(d, low time.Duration) bool { return d >= low && d <= time.Hour }
	switch {
	case p.Format < 1 || p.Format > Format:
		return fmt.Errorf("the plan has format %d, and this build reads formats 1 to %d", p.Format, Format)
	case p.Replicas < 1 || p.Replicas > 5:
		return errors.New("replicas must be from 1 to 5")
	case !within(p.Duration, 0) || !within(p.Pause, time.Millisecond):
		return errors.New("duration must be from 0 to 1 h, and pause from 1 ms to 1 h, in nanoseconds")
	case p.OldVersion > oldVersionMax || (p.QuotaBytes != 0 && (p.OldVersion != 0 || p.QuotaBytes < 64<<10)):
		return errors.New("old_version must be at most 3; quota_bytes must be at least 65536, and excludes old_version")
	case p.Options.SnapshotInterval < 0 || p.Options.RetainSnapshots < 0 || p.Options.Tick < 0:
		return errors.New("options must not be negative")
	case !slices.Contains([]string{"", "/", "/log"}, p.Options.Volume):
		return errors.New(`volume must be "/" or "/log"`)
	case p.Options.OwnStorage && (p.Options.SnapshotDir || p.Options.Volume != "" || p.OldVersion != 0):
		return errors.New("own_storage excludes snapshot_dir, volume and old_version")
	case min(p.Latency, p.SyncTime) < 0 || max(p.Latency, p.SyncTime) > 20*time.Millisecond:
		return errors.New("latency and sync_time must be from 0 to 20 ms, in nanoseconds, so that elections can succeed; " +
			"for more, use the steps delay and disk-stall")
	case p.Sessions && (p.Service || p.Groups > 0 || p.Short != "" || p.Durable || p.Secure || p.QuotaBytes != 0 || p.OldVersion != 0):
		return errors.New("sessions excludes service, groups, short, durable, secure, quota_bytes and old_version")
	case p.Groups < 0 || p.Groups > 100,
		p.Groups > 0 && (p.Service || p.QuotaBytes != 0 || p.OldVersion != 0 || p.Options != Options{}):
		return errors.New("groups must be from 0 to 100, and excludes service, quota_bytes, old_version and options")
	}

	for i, s := range p.Steps {
		if err := p.checkStep(s); err != nil {
			return fmt.Errorf("step %d: %w", i+1, err)
		}
	}
	return p.checkShort()
}

func (p *Plan) checkStep(s Step) error {
	row := RowOf(s.Kind)
	switch {
	case row == nil:
		return fmt.Errorf("the kind %q is unknown; the kinds are %v", s.Kind, kinds(func(*Row) bool { return true }))
	case p.Groups > 0 && row.GroupWeight == 0:
		return fmt.Errorf("%s does not work with groups, because %s", s.Kind, row.NoGroups)
	case p.Short == "" && row.ShortOnly:
		return fmt.Errorf("%s works only in a short plan", s.Kind)
	case p.Groups == 0 && row.Weight == 0 && !row.ShortOnly:
		return fmt.Errorf("%s works only with groups", s.Kind)
	case p.Options.OwnStorage && needsBuiltInLog(s):
		return fmt.Errorf("%s does not work with own_storage", s.Kind)
	case s.On != "" && !row.Aimable:
		aimable := kinds(func(row *Row) bool { return row.Aimable })
		return fmt.Errorf("%s cannot wait for a moment; these kinds can: %v", s.Kind, aimable)
	}
	return cmp.Or(s.Check(moments), p.checkVariant(s), row.checkForm(s.Form))
}

func kinds(include func(*Row) bool) (all []Kind) {
	for _, row := range Table {
		if include(row) {
			all = append(all, row.Kind)
		}
	}
	return all
}
