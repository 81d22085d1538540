package sim

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/check"
	"github.com/seaworthy-raft/seaworthy/internal/snapio/shortread"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim/workload"
)

// PropertyDurableState is checked for a replica.Persistent state machine.
var PropertyDurableState = check.Property{Name: "Durable State",
	Meaning: "Each Commit of a persistent state machine names the entry that it has reached, and after a crash it opens at one that is not older than its last Sync."}

// A machineDisk is the disk of a replica.Persistent state machine, with a record of what the disk may hold.
type machineDisk struct {
	workload.Disk
	// commits lists the entries at which the state machine may open. The first is the one of its last Sync.
	commits []core.EntryID
	// restoring is set from a Restore to the next Sync. The state machine may then also open empty.
	restoring bool
	// anchors holds the anchor of each Commit, and anchor that of the next.
	anchors map[core.EntryID]replica.Anchor
	anchor  replica.Anchor
}

// startMachine gives a new process its state machine, and reports whether it could.
func (h *host) startMachine() bool {
	w, m := h.w, &h.machine
	if disks, ok := w.workload.(workload.Disks); ok && h.machineDisk == nil {
		h.machineDisk = &machineDisk{Disk: disks.NewDisk(), commits: make([]core.EntryID, 1)}
	}
	if h.machineDisk != nil {
		return m.reopen()
	}
	if m.machine == nil && !m.renew() {
		return false
	}
	var options replica.Options
	options.Resume(m.machine)
	if !options.Persistent {
		return true
	}
	h.machineDisk = &machineDisk{Disk: &modelDisk{h: h, running: m.machine.(replica.Persistent), survives: true},
		commits: make([]core.EntryID, 1)}
	return m.reopen()
}

// reopen opens the state machine on its disk, and checks where it resumes.
func (m *tracedMachine) reopen() bool {
	w, d := m.h.w, m.h.machineDisk
	p, err := d.Start()
	if err != nil {
		w.failAt(Safety, m.h.index, PropertyDurableState, "the state machine does not open: "+err.Error())
		return false
	}
	var options replica.Options
	options.Resume(p)
	if !options.Persistent {
		w.misuse(propertyWorkload, fmt.Sprintf("%T.Start returns a state machine without a disk", d.Disk))
		return false
	}
	m.machine, m.applied, m.restored = p, options.Applied, 0
	if want := d.anchors[m.applied]; options.Anchor != (replica.Anchor{}) && options.Anchor != want {
		w.failAt(Safety, m.h.index, PropertyDurableState, fmt.Sprintf("the state machine opens at entry %v with the anchor "+
			"%v, but was given %v for it", m.applied, options.Anchor, want))
		return false
	}
	at := slices.Index(d.commits, m.applied)
	switch {
	case at >= 0:
		d.commits = d.commits[:at+1]
	case d.restoring && m.applied == core.EntryID{}:
		d.commits = append(d.commits, m.applied)
	default:
		w.failAt(Safety, m.h.index, PropertyDurableState, fmt.Sprintf("the state machine opens at entry %v, but its last "+
			"Sync was at %v, and its last Commit at %v", m.applied, d.commits[0], d.commits[len(d.commits)-1]))
		return false
	}
	return true
}

// stopMachine decides what the next process finds of the state machine.
func (h *host) stopMachine(why downReason) {
	w, m := h.w, &h.machine
	switch d := h.machineDisk; {
	case d != nil && why == downPower:
		losses := w.stream("machine/losses", h.index, 0)
		d.PowerLoss(func(n int) int { return int(w.source.ChooseRange(losses, 0, uint64(max(n, 1))-1)) })
	case d == nil && w.scenario.KeepsState && m.applied.Index > 0:
		h.kept = kept{m.machine, m.applied, m.restored}
	}
	if model := h.machineDisk.model(); model != nil && m.applied.Index == 0 { // a batch has failed
		model.survives = false
	}
	m.machine = nil
}

// Applied implements replica.Persistent.
func (m *tracedMachine) Applied() (index, term uint64, ok bool) {
	return uint64(m.applied.Index), uint64(m.applied.Term), m.h.machineDisk != nil
}

// Commit implements replica.Persistent.
func (m *tracedMachine) Commit(index, term uint64) error {
	d := m.h.machineDisk
	at := core.EntryID{Index: core.Index(index), Term: core.Term(term)}
	m.checkCommit(at)
	if d.anchors == nil {
		d.anchors = map[core.EntryID]replica.Anchor{}
	}
	d.commits, d.anchors[at] = append(d.commits, at), d.anchor
	return m.machine.(replica.Persistent).Commit(index, term)
}

// checkCommit checks that a Commit in a TaskApply names an entry of that task, and follows exactly the commands up to there.
// Otherwise a state machine that opens at that Commit would skip a command, or apply one twice.
func (m *tracedMachine) checkCommit(at core.EntryID) {
	if m.task == nil || m.task.Kind != replica.TaskApply {
		return
	}

	reached := max(m.reached, m.h.replica.Ahead())
	inTask := slices.ContainsFunc(m.task.Entries, func(e core.Entry) bool { return e.EntryID == at })
	skipsCommand := slices.ContainsFunc(m.task.Entries, func(e core.Entry) bool {
		return e.Kind == core.EntryCommand && reached < e.Index && e.Index <= at.Index
	})
	if !inTask || skipsCommand || at.Index < reached {
		m.h.w.failAt(Safety, m.h.index, PropertyDurableState,
			fmt.Sprintf("Commit names the entry %v, but the state machine has the commands up to index %d", at, reached))
	}
}

// SetAnchor implements replica.Anchored.
func (m *tracedMachine) SetAnchor(cluster, digest uint64) {
	m.h.machineDisk.anchor = replica.Anchor{Cluster: core.ClusterID(cluster), Digest: digest}
	if a, ok := m.machine.(replica.Anchored); ok {
		a.SetAnchor(cluster, digest)
	}
}

// Anchor implements replica.Anchored.
func (m *tracedMachine) Anchor() (cluster, digest uint64) {
	a := m.h.machineDisk.anchorAt(m.applied)
	return uint64(a.Cluster), a.Digest
}

func (d *machineDisk) anchorAt(applied core.EntryID) replica.Anchor {
	if d == nil {
		return replica.Anchor{}
	}
	return d.anchors[applied]
}

// Sync implements replica.Persistent.
func (m *tracedMachine) Sync() error {
	if err := m.machine.(replica.Persistent).Sync(); err != nil {
		return err
	}
	d := m.h.machineDisk
	d.commits, d.restoring = append(d.commits[:0], m.applied), false
	if model := d.model(); model != nil {
		return model.sync(m.applied)
	}
	return nil
}

// noteRestoring is called when a restore begins.
func (d *machineDisk) noteRestoring() {
	if d != nil {
		d.restoring = true
	}
}

// model returns the modelDisk, or nil if the disk is the workload's or there is none.
func (d *machineDisk) model() *modelDisk {
	if d == nil {
		return nil
	}
	model, _ := d.Disk.(*modelDisk)
	return model
}

// A modelDisk is the workload.Disk of a state machine whose workload has none. It holds either the state of the last
// Commit, which is the running state machine itself, or that of the last Sync, as a snapshot.
type modelDisk struct {
	h        *host
	running  replica.Persistent
	survives bool
	synced   core.EntryID
	snapshot bytes.Buffer
}

func (d *modelDisk) sync(at core.EntryID) error {
	d.synced = at
	d.snapshot.Reset()
	source := d.running.Snapshot()
	_, err := source.WriteTo(&d.snapshot)
	if c, ok := source.(io.Closer); ok {
		err = errors.Join(err, c.Close())
	}
	return err
}

// PowerLoss implements workload.Disk.
func (d *modelDisk) PowerLoss(choose func(n int) int) { d.survives = choose(3) == 0 && d.survives }

// Start implements workload.Disk.
func (d *modelDisk) Start() (replica.Persistent, error) {
	if d.survives {
		return d.running, nil
	}
	p, ok := d.h.newMachine().(replica.Persistent)
	if !ok {
		return nil, errors.New("only some of the workload's state machines are persistent")
	}
	d.running, d.survives = p, true
	if d.synced.Index == 0 {
		return p, nil
	}
	if err := p.Restore(shortread.New(bytes.NewReader(d.snapshot.Bytes()))); err != nil {
		return nil, err
	}
	if err := p.Commit(uint64(d.synced.Index), uint64(d.synced.Term)); err != nil {
		return nil, err
	}
	return p, p.Sync()
}
