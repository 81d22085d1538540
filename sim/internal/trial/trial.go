package trial

import (
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/linearizability"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim/internal/simdisk"
)

// BytesMax bounds the size of a disk or a snapshot that is worth a trial.
const BytesMax = 256 << 10

// A Subject says what a failed trial was testing. Package sim reports each subject as one property.
type Subject uint8

// The subjects of trials.
const (
	Forgeries  Subject = iota // invalid messages are rejected
	Codec                     // messages have one encoding
	Mistakes                  // a core halts on impossible input, and does not start from an impossible state
	Guarantees                // a core does in time what it is asked to
	Refusal                   // invalid membership changes are refused
	Inspection                // waldump agrees with recovery
	FileErrors                // the log reports file system errors, and loses nothing to them
	Storage                   // the log repairs what it can
	Rescue                    // a rescued replica leads alone
	SameStore                 // the kv store behaves the same on every engine
	Subjects                  // the number of subjects
)

// A Failure is the first thing that a series of trials found. Err is nil if they all passed.
type Failure struct {
	Subject Subject
	Err     error
}

func (f *Failure) note(s Subject, err error) {
	if f.Err == nil && err != nil {
		*f = Failure{s, err}
	}
}

// A Host describes the host of a core, as far as the core's guarantees depend on it.
type Host struct {
	Idle      bool   // the core has been notified that all its writes are durable
	BusyTicks uint64 // the longest that the core has waited for its disk
	Resigned  bool   // the core has been asked to resign
	// Unreadable is set if the latest snapshot could not be read for a peer, so that its transfers may be given up.
	Unreadable bool
}

// Core runs the trials of a core that is about to receive m. It does not change r or m.
func Core(r *core.Raft, m *core.Message, h Host, d *Rand) (f Failure) {
	f.note(Forgeries, tryForgeries(r, m, d))
	f.note(Codec, tryEncoding(m, d))
	f.note(Mistakes, tryReport(r, d))
	f.note(Guarantees, tryRequests(r, h, d))
	if r.SoftState().Role == core.RoleLeader {
		f.note(Refusal, (&isolatedCore{Raft: r.Clone()}).tryRepeatedOperation(d))
		f.note(Guarantees, (&isolatedCore{Raft: r.Clone()}).tryLongerLease())
	}
	return f
}

// Disk runs the trials of the write-ahead log on copies of a disk.
func Disk(disk *simdisk.Disk, d *Rand) (f Failure) {
	s := newDiskCopy(disk)
	f.note(Inspection, s.tryInspection(d))
	if s.err == nil {
		f.note(FileErrors, s.tryStart(d))
		f.note(FileErrors, s.tryWrites(d))
		f.note(Storage, s.tryCopies(d))
		f.note(Storage, s.tryFrame(d))
		f.note(FileErrors, s.tryLostVote(d))
		f.note(FileErrors, s.tryUnreadableTail(d))
	}
	return f
}

// Startup runs the trials that start a replica from copies of its stored state.
func Startup(config core.Config, state *replica.Memory, d *Rand) (f Failure) {
	f.note(Mistakes, tryNew(config, state, d))
	f.note(Rescue, tryRescue(config, state))
	return f
}

// Store runs the trials of the kv store on copies of m, with some of the operations that clients have run.
func Store(m *kv.Machine, ops []linearizability.Operation, d *Rand) (f Failure) {
	f.note(SameStore, tryStore(m.Clone(), ops, d))
	return f
}
