package sim

import (
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/digest"
	"github.com/seaworthy-raft/seaworthy/sim/check"
)

// Some errors would end a run, or leave it nothing to demand: a host that reports nonsense, a directory that fails in the middle of a
// start, an engine that changes a value. They happen in trials. A trial takes a copy of a core, a disk or a store as the run has left it,
// lets the error happen there, and throws the copy away. So it meets states that no test would think of, and the run, with its trace
// hash, is the same without it.

// trials decides when there is one.
type trials struct {
	// word is all that the tape has of them, and seeds their dice; zero: the run has none.
	word     uint64
	messages [core.KindTimeoutNow + 1]uint64 // delivered so far, by kind
	starts   uint64
	disks    int // that were tried
}

const (
	// diskTrialsMax bounds the disks that one run tries, and trialBytesMax the size of a disk or a snapshot that is tried. With these,
	// trials take a few percent of a hunt.
	diskTrialsMax = 2
	trialBytesMax = 256 << 10
)

// dice makes choices that follow from its first value, and are not on the tape.
type dice uint64

// below returns one of 0 to n-1.
func (d *dice) below(n uint64) uint64 {
	*d = dice(digest.Word(uint64(*d), n))
	return digest.Finish(uint64(*d)) % n
}

// within returns a position in a list of that length.
func (d *dice) within(length int) int { return int(d.below(uint64(length))) }

func (d *dice) oneIn(n uint64) bool { return d.below(n) == 0 }

func (t *trials) begin(w *world) {
	if t.word = w.source.ChooseRange(w.stream("trial", 0, 0), 0, 1<<16-1); w.options.ChecksOff || w.options.ClientsOnly {
		t.word = 0
	}
}

// dice returns those of one trial. They do not depend on other trials, so a run that is made smaller keeps them.
func (t *trials) dice(name string, n uint64) *dice {
	d := dice(digest.Word(digest.String(t.word, name), n))
	return &d
}

// tried fails the run if a trial has found something.
func (h *host) tried(p check.Property, err error) {
	if err != nil {
		h.w.failAt(Safety, h.index, p, "in a trial on a copy: "+err.Error())
	}
}

// due counts a message, and reports whether its receiver is to be tried: that of one message of each kind in a run.
func (t *trials) due(kind core.MessageKind) bool {
	t.messages[kind]++
	return t.messages[kind] == 1<<(t.word%8)
}

// maybeTryCore tries the core that is about to receive m.
func (h *host) maybeTryCore(m *core.Message) {
	t := &h.w.trials
	if t.word == 0 || h.replica.Halted() != nil {
		return
	}
	r, d := h.replica.Core(), t.dice("core", uint64(m.Kind))
	h.tried(PropertyForgeries, tryForgeries(r, m, d))
	h.tried(PropertyCodec, tryEncoding(m, d))
	h.tried(PropertyMistakes, tryReport(r, d))
	h.tried(PropertyPromises, h.tryRequests(d))
	if r.SoftState().Role == core.RoleLeader {
		h.tried(PropertyRefusal, (&loneCore{Raft: r.Clone()}).tryRepeatedOperation(d))
		h.tried(PropertyPromises, (&loneCore{Raft: r.Clone()}).tryLongerLease())
	}
}

// maybeTryDisk tries the disk on which a process is about to start: seldom, unless it is damaged.
func (h *host) maybeTryDisk() {
	t, disk := &h.w.trials, h.disk.log
	if t.word == 0 || t.disks == diskTrialsMax || disk == nil || disk.files.Used() > trialBytesMax {
		return
	}
	t.starts++
	d := t.dice("disk", t.starts)
	if !d.oneIn(32) && !h.disk.spoilt && !(h.torn && d.oneIn(2)) {
		return
	}
	t.disks++
	s := newSpecimen(disk)
	h.tried(PropertyInspection, s.tryInspection(d))
	if s.err == nil {
		h.tried(PropertyFileErrors, s.tryStart(d))
		h.tried(PropertyFileErrors, s.tryWrites(d))
		h.tried(PropertyStorage, s.tryCopies(d))
		h.tried(PropertyStorage, s.tryFrame(d))
		h.tried(PropertyFileErrors, s.tryLostVote(d))
	}
}

// maybeTryState tries what one replica holds at the end of a run.
func (w *world) maybeTryState() {
	d := w.trials.dice("state", 0)
	h := &w.hosts[d.within(w.installed)]
	if w.trials.word == 0 || h.replica == nil || w.failure != nil {
		return
	}
	switch m, ok := h.machine.machine.(kvMachine); {
	case d.oneIn(2):
		h.tried(PropertyMistakes, tryNew(h.config(), h.disk.memory, d))
		h.tried(PropertyRescue, tryRescue(h.config(), h.disk.memory))
	case ok:
		h.tried(PropertyStore, tryStore(m.Clone(), w.history.Operations(), d))
	}
}
