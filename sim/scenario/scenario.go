package scenario

import "github.com/seaworthy-raft/seaworthy/core"

// Scenario is everything about a run that is decided before it begins. It is
// plain data: what is printed before a run is what is run. All durations are
// in nanoseconds of virtual time.
//
// Scenarios are drawn in the manner of swarm testing: each leaves out a random
// half of the faults and of the operations, so that in some runs the others
// can show their effects undisturbed.
type Scenario struct {
	Name string `json:"name,omitempty"`

	// The cluster.
	Replicas int `json:"replicas"` // the founding members, all of them voters
	// Spares is how many more replicas the operator may add, one after another.
	Spares int `json:"spares,omitempty"`
	// Priorities are those of the founding voters; empty: all have none.
	Priorities     []uint8       `json:"priorities,omitempty"`
	TickNanos      uint64        `json:"tick_nanos"`
	ElectionTicks  uint32        `json:"election_ticks"` // the least timeout; at most twice that
	HeartbeatTicks uint32        `json:"heartbeat_ticks"`
	Limits         LimitScenario `json:"limits"`
	SnapshotBytes  uint64        `json:"snapshot_bytes"` // applied between two snapshots; zero: never
	// BatchNanos is how long a replica gathers proposals before it passes them
	// on together; zero: not at all.
	BatchNanos uint64 `json:"batch_nanos"`

	// The machines below it.
	Links     LinkScenario `json:"links"`
	Disk      DiskScenario `json:"disk"`
	Applier   DiskScenario `json:"applier"`    // the state machine: per task and per byte
	SaveNanos uint64       `json:"save_nanos"` // what it takes to save a snapshot
	// RestoreNanos is what it takes to restore a snapshot, in addition to Applier.
	// HugeBytes: each snapshot is filled up to a multiple of so many bytes; zero: not at all.
	RestoreNanos uint64 `json:"restore_nanos,omitempty"`
	HugeBytes    uint64 `json:"huge_bytes,omitempty"`
	// KeepsState: the state machines keep their state durable themselves, and lose
	// nothing that they have applied, whatever the disks lose.
	KeepsState bool `json:"keeps_state,omitempty"`
	// StateElsewhere: the state machines have their states at a place that they share, so snapshots have no bytes besides HugeBytes.
	StateElsewhere bool `json:"state_elsewhere,omitempty"`
	// SlowDisk is slow for the whole run, but makes progress.
	SlowDisk SlowDiskScenario `json:"slow_disk,omitzero"`
	// BigBlocks: the log takes the disks for some that may spoil 4 KiB at once, and not 512 bytes.
	BigBlocks bool `json:"big_blocks,omitempty"`
	// Sleepy: processes sleep until their replica has something to do by itself (replica.NextDeadline), as those of a server do. The
	// ticks then come all at once, with the next event at the latest.
	Sleepy bool `json:"sleepy,omitempty"`
	// Attentive: hosts send to the addresses that they were told, and act on events (see attentive.go).
	Attentive bool `json:"attentive,omitempty"`
	// SegmentBytes is the size of the files of the log; zero: 32 KiB.
	SegmentBytes uint64 `json:"segment_bytes"`
	DriftPPM     uint32 `json:"drift_ppm"` // clocks differ from true time by up to this many parts per million
	// Rates, unless empty, are the speeds of the clocks of the first replicas, in
	// millionths of true time, whatever DriftPPM says.
	Rates []uint64 `json:"rates_ppm,omitempty"`

	// The clients.
	Traffic TrafficScenario `json:"traffic"`

	// LeaseDriftPPM is the bound on clock drift that reads by lease rely on. In drawn
	// scenarios it is true: they have reads by lease only if no fault touches the clocks.
	LeaseDriftPPM uint32 `json:"lease_drift_ppm,omitempty"`

	// Changes of members, and transfers of leadership.
	Operator OperatorScenario `json:"operator"`
	Settings SettingsScenario `json:"settings"`

	// What goes wrong, and for how long.
	FaultNanos uint64          `json:"fault_nanos"`
	Faults     FaultSet        `json:"faults"`
	Nemesis    NemesisScenario `json:"nemesis"`
	// Schedule lists faults and changes written by hand (see Step).
	Schedule []Step `json:"schedule,omitempty"`
	// Beyond: disks may lose more than the cluster can get back. It may stop for good then.
	Beyond bool `json:"beyond,omitempty"`
	// LeaveDown is how many replicas stay down for good after the faults: at most a
	// minority.
	LeaveDown int `json:"leave_down"`
	// LeaveCut is the shape of a partition that stays for good after the faults, if the
	// cluster can make progress under it; empty: none.
	LeaveCut string `json:"leave_cut,omitempty"`
	// Drill is what the cluster is asked for once it has recovered: transfer, update, snapshot, barrier, stop, isolate, priority, calm,
	// catch-up or expire; empty: nothing.
	Drill string `json:"drill,omitempty"`
	// Small runs are also judged without the help of log indexes.
	Small bool `json:"small"`

	// Decisions, unless nil, take the place of the seed and of Options.Source; all that are not listed are benign. A Result has them
	// on its tape, and not in its scenario.
	Decisions []Decision `json:"decisions,omitzero"`
}

// LimitScenario is core.Limits with names for JSON.
type LimitScenario struct {
	EntryBytes       uint64 `json:"entry_bytes"`
	MessageBytes     uint64 `json:"message_bytes"`
	InflightMessages uint32 `json:"inflight_messages"`
	InflightBytes    uint64 `json:"inflight_bytes"`
	UnappliedBytes   uint64 `json:"unapplied_bytes"`
	ApplyBytes       uint64 `json:"apply_bytes"`
	TrailingBytes    uint64 `json:"trailing_bytes"`
	ChunkBytes       uint32 `json:"chunk_bytes"`
	Reads            uint32 `json:"reads"`
}

// LinkScenario is the network as it is without faults, and how likely the
// faults of single packets are, per 10,000 packets.
type LinkScenario struct {
	BaseNanosMin   uint64 `json:"base_nanos_min"` // each link draws its own base latency
	BaseNanosMax   uint64 `json:"base_nanos_max"`
	JitterNanos    uint64 `json:"jitter_nanos"`     // and each packet up to this on top
	Ordered        bool   `json:"ordered"`          // jitter makes no packet overtake another
	BytesPerSecond uint64 `json:"bytes_per_second"` // zero: no limit
	QueueBytes     uint64 `json:"queue_bytes"`
	Loss           uint32 `json:"loss_per_10000"`
	Duplicate      uint32 `json:"duplicate_per_10000"`
	Reorder        uint32 `json:"reorder_per_10000"`
	ReorderNanos   uint64 `json:"reorder_nanos"` // how much later at most
	Straggle       uint32 `json:"straggle_per_10000"`
	StraggleNanos  uint64 `json:"straggle_nanos"`
	Corrupt        uint32 `json:"corrupt_per_10000"`
	// The connections of clients, per 10,000 pieces of data.
	ClientCut        uint32 `json:"client_cut_per_10000"`
	ClientDelay      uint32 `json:"client_delay_per_10000"`
	ClientDelayNanos uint64 `json:"client_delay_nanos"`
}

// DiskScenario is how long a device takes.
type DiskScenario struct {
	BaseNanos    uint64 `json:"base_nanos"`
	NanosPerByte uint64 `json:"nanos_per_byte"`
	// Slow is how many of 10,000 operations take up to SlowFactor times as long.
	Slow       uint32 `json:"slow_per_10000"`
	SlowFactor uint64 `json:"slow_factor"`
}

// SlowDiskScenario is one disk that is slow for the whole run, even after the faults: the
// cluster has to make progress with it.
type SlowDiskScenario struct {
	Replica   int    `json:"replica"`    // its id; zero: none
	SyncNanos uint64 `json:"sync_nanos"` // the least time that each sync takes
}

// TrafficScenario is what the clients do.
type TrafficScenario struct {
	Clients       int    `json:"clients"`
	RatePerSecond uint64 `json:"rate_per_second"` // operations of all clients together
	OperationsMax int    `json:"operations_max"`  // of all clients together; zero: no limit
	// UnknownMax is how many operations may end with an unknown outcome before clients
	// begin no more: each of them doubles the work of judging without log indexes. Zero:
	// no limit.
	UnknownMax   int    `json:"unknown_max"`
	TimeoutNanos uint64 `json:"timeout_nanos"` // how long a client waits for one answer
	RetriesMax   int    `json:"retries_max"`
	// The following are out of 100.
	FollowerReads int `json:"follower_reads_percent"`        // reads that go to any replica, not to the leader
	LeaseReads    int `json:"lease_reads_percent,omitempty"` // reads that may rest on a lease
	Barriers      int `json:"barriers_percent,omitempty"`    // of the other reads, those that wait for a barrier

	// For the workload kv; others may use these fields as they like.
	Keys         int      `json:"keys"`
	ValueBytes   int      `json:"value_bytes"`      // the longest
	Sessions     int      `json:"sessions_percent"` // clients with a session, out of 100
	ReadsInLog   int      `json:"reads_in_log_percent"`
	Operations   []uint32 `json:"operations"` // weights, by kvOperations
	SessionsMax  uint64   `json:"sessions_max"`
	SessionTicks uint64   `json:"session_ticks"`
	Deadlines    int      `json:"deadlines_percent,omitempty"` // writes that give a key a deadline, or change it
	WatchBytes   int      `json:"watch_bytes,omitempty"`       // what each replica keeps of its changes; zero: nobody watches
}

// OperatorScenario is what the operator asks for, and how often.
type OperatorScenario struct {
	EveryNanos uint64 `json:"every_nanos,omitempty"` // about, between two requests; zero: none
	// Requests are weights, by operatorRequest.
	Requests []uint32 `json:"requests,omitempty"`
	// The following are out of 100.
	Ambush      int `json:"ambush_percent,omitempty"`      // requests that wait for the worst moment
	Repeat      int `json:"repeat_percent,omitempty"`      // that are made again at once, perhaps elsewhere
	Anywhere    int `json:"anywhere_percent,omitempty"`    // that go to any replica, not to the leader
	Conditional int `json:"conditional_percent,omitempty"` // changes that name the configuration they are made for
	Retire      int `json:"retire_percent,omitempty"`      // removed replicas that are taken away for good
}

// NemesisScenario is how often faults begin, and how long they last.
type NemesisScenario struct {
	EveryNanos    uint64 `json:"every_nanos"`     // about, between two moves
	DurationNanos uint64 `json:"duration_nanos"`  // the longest fault; most are shorter
	Cascade       int    `json:"cascade_percent"` // moves out of 100 that are followed by others at once
	Ambush        int    `json:"ambush_percent"`  // moves out of 100 that wait for the worst moment
}

// electionNanos is the least election timeout.
func (s *Scenario) electionNanos() uint64 { return uint64(s.ElectionTicks) * s.TickNanos }

// heartbeatNanos is the time between two heartbeats.
func (s *Scenario) heartbeatNanos() uint64 { return uint64(s.HeartbeatTicks) * s.TickNanos }

// Plain returns the scenario that ParseScenario begins with: Bench without any faults,
// for twenty seconds.
func Plain() Scenario {
	s := Bench()
	s.Name = ""
	l := &s.Links
	l.Loss, l.Duplicate, l.Reorder, l.Straggle, l.Corrupt, l.ClientCut, l.ClientDelay = 0, 0, 0, 0, 0, 0, 0
	l.ReorderNanos, l.StraggleNanos, l.ClientDelayNanos = 0, 0, 0
	s.Disk.Slow, s.Disk.SlowFactor = 0, 0
	s.FaultNanos = 20e9
	s.Faults = 0
	s.Nemesis = NemesisScenario{}
	return s
}

// Bench returns the scenario that speed is measured with: three replicas, ticks of ten
// milliseconds, a hundred client operations per simulated second, and every kind of fault
// except for rare ones (mishaps and losses), but seldom enough for clients to get their
// answers.
func Bench() Scenario {
	s := Scenario{
		Name:           "bench",
		Replicas:       3,
		TickNanos:      10e6,
		ElectionTicks:  10,
		HeartbeatTicks: 3,
		Limits:         LimitScenario(core.DefaultLimits()),
		SnapshotBytes:  64 << 10,
		SegmentBytes:   64 << 10,
		Links: LinkScenario{
			BaseNanosMin: 500e3, BaseNanosMax: 2e6, JitterNanos: 500e3,
			Loss: 20, Duplicate: 20, Reorder: 50, ReorderNanos: 10e6,
			Straggle: 2, StraggleNanos: 5e9, Corrupt: 5,
			ClientCut: 2, ClientDelay: 10, ClientDelayNanos: 50e6,
		},
		Disk:      DiskScenario{BaseNanos: 1e6, Slow: 20, SlowFactor: 16},
		SaveNanos: 5e6,
		DriftPPM:  100,
		Traffic: TrafficScenario{
			Clients: 8, RatePerSecond: 100, TimeoutNanos: 500e6, RetriesMax: 5,
			FollowerReads: 20, Keys: 100, ValueBytes: 256, Sessions: 50, ReadsInLog: 20,
			Operations:  []uint32{8, 8, 4, 2, 2, 2, 1, 1, 1, 1, 2, 1, 0},
			SessionsMax: 1024, SessionTicks: 1 << 30,
		},
		FaultNanos: 100e9,
		Faults:     (1<<FaultCount - 1) &^ (RareFaults | DiskLossFaults),
		Nemesis:    NemesisScenario{EveryNanos: 5e9, DurationNanos: 1e9, Cascade: 10, Ambush: 30},
	}
	s.Limits.TrailingBytes = 16 << 10
	return s
}

// SettingsScenario has somebody change limits and timeouts while replicas run, in the way that core.Settings asks for.
type SettingsScenario struct {
	// EveryNanos is how often one replica is told something new; zero: never.
	EveryNanos uint64 `json:"every_nanos"`
	// ElectionTicks and HeartbeatTicks are what the whole cluster changes to, and back from, again and again; zero: only limits
	// change. They are at most those that the scenario begins with, so that whatever has to be done in time still has.
	ElectionTicks  uint32 `json:"election_ticks,omitempty"`
	HeartbeatTicks uint32 `json:"heartbeat_ticks,omitempty"`
}
