package server

import (
	"math/bits"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/system"
)

// Replicas compare their states at checkpoints. Log time is divided into periods of Config.CompareInterval, and the last
// entry of a period is a checkpoint, so all replicas find the same ones although nothing marks them in the log. In an
// idle cluster no period ends, and replicas use their last entry, which is then the same everywhere.
//
// Each replica sends its digests to every member, and reaches its own verdicts (verdicts.go), so a diverged leader
// decides nothing. The frame is part of protocol 4:
//
//	digest   0xf6 index digest u32(crc32c)
const digestByte = 0xf6

// costShare limits Digest, and likewise Scrub, to one part in costShare of the state machine's time.
const costShare = 100

// divergedName is the file that marks the data directory of a diverged replica, whose snapshot may be wrong too. It
// holds the index of the checkpoint.
const divergedName = "diverged"

// comparison is the state of the comparison. The loop owns everything but published and marking.
type comparison struct {
	interval    time.Duration // zero: off
	periodTicks uint64
	now         time.Duration // of the loop's latest iteration
	standings   standings
	changed     bool          // there is a sample that has not been judged
	judged      time.Duration // the last time that they were
	published   atomic.Pointer[Divergence]

	sampled time.Duration    // when the last digest was requested
	costs   [2]time.Duration // of the last two; the lower one counts, because a thread may be descheduled
	unsent  []sample
	// restores counts the restores of the state machine. Results from before the latest one are ignored.
	restores uint64
	scrub    scrub

	// stoppedAt is the checkpoint at which this replica differed from a quorum, or zero while it serves. matchedAt is the
	// first one since then at which it agreed, and restored is set once a peer's snapshot has replaced its state.
	stoppedAt, matchedAt core.Index
	restored             bool
	marking              chan struct{} // the lock of the file divergedName
}

// scrub is the progress of the passes of a replica.Scrubber over its state.
type scrub struct {
	busy   atomic.Bool // a step is in the state machine's queue
	cursor []byte      // nil between passes
	began  time.Duration
	next   time.Duration
	damage error // found since the last restore
}

// init prepares the comparison, and returns replica.Options.CheckpointTicks.
func (c *comparison) init(config *Config, interval time.Duration) uint64 {
	if c.interval = interval; interval > 0 {
		c.periodTicks, c.marking = uint64(max(interval/config.Tick, 1)), make(chan struct{}, 1)
		if text, err := system.At(config.Dir).ReadFile(filepath.Join(config.Dir, divergedName)); err == nil {
			index, _ := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 64)
			c.stoppedAt = core.Index(max(index, 1))
			own := c.standings.of(config.ID)
			own.verdict, own.index = verdictDiverged, c.stoppedAt
			config.Logger.Error(stoppedMessage, "replica", config.ID, "index", c.stoppedAt)
		}
	}
	c.publish(config.ID)
	return c.periodTicks
}

const stoppedMessage = "this replica's state has diverged from the majority's; it serves no reads and does not lead " +
	"until it is repaired"

func (c *comparison) stopped() bool { return c.stoppedAt != 0 }

// level returns k such that this replica can afford a digest at every 2^k-th checkpoint. Replicas with different levels
// still share the checkpoints of the highest one.
func (c *comparison) level() int {
	return bits.Len64(uint64(min(c.costs[0], c.costs[1]) * costShare / c.interval))
}

// publish updates the result of Server.Divergence.
func (c *comparison) publish(self core.ReplicaID) {
	d := &Divergence{Stopped: c.stopped(), Damaged: c.scrub.damage != nil}
	before := c.published.Load()
	if before != nil {
		d.Verified = before.Verified
	}
	for _, s := range c.standings {
		switch {
		case s.verdict == verdictDiverged || s.id == self && d.Stopped:
			d.Diverged, d.Index = append(d.Diverged, s.id), max(d.Index, s.index)
		case s.verdict == verdictDisputed:
			d.Disputed, d.Index = append(d.Disputed, s.id), max(d.Index, s.index)
		case s.verdict == verdictAgrees && s.id == self:
			d.Verified = s.index
		}
	}
	if d.Alarm = d.Damaged || len(d.Diverged)+len(d.Disputed) > 0; d.Alarm && before != nil && before.Index != 0 {
		d.Index = before.Index
	}
	c.published.Store(d)
}
