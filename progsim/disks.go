package progsim

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/verify/engine"
	"github.com/seaworthy-raft/seaworthy/internal/verify/engine/program"
	"github.com/seaworthy-raft/seaworthy/internal/verify/kernel"
)

// mount gives a machine its disk, before the first boot. The client has none, so its files take no time and never fail.
func (m *machine) mount() (err error) {
	if m.disk != nil || m.site == 0 {
		return nil
	}
	attic := ""
	if model := m.world.model; model.Injects(program.PowerLoss) || model.Injects(program.DiskError) {
		attic = filepath.Join("attic", m.name)
	}
	m.disk, err = kernel.NewDisk(filepath.Join("machines", m.name), attic)
	return err
}

// lossesShown is the number of losses that the timeline names for one power loss of one machine.
const lossesShown = 12

// losePower takes the disk of a machine that is down to a state that a power loss can leave.
func (m *machine) losePower(s engine.Step) {
	if m.disk == nil {
		return
	}
	// The choices do not depend on the other steps, so that those can be removed.
	e, r := m.world.engine, rand.New(rand.NewPCG(m.world.plan.Seed, uint64(s.At)+uint64(m.site)))
	lost := m.disk.LosePower(r)
	for _, loss := range lost[:min(len(lost), lossesShown)] {
		e.Logf("on %s, %s; written by %s", m.name, loss.Text, callSite(loss.By))
	}
	if len(lost) > lossesShown {
		e.Logf("on %s, %d more changes are lost", m.name, len(lost)-lossesShown)
	}
}

// diskError implements kernel.Options.DiskError.
func (w *World) diskError(p *kernel.Process, call kernel.FileCall, size int) (allowed int, err syscall.Errno) {
	b := w.bootOf(p)
	switch {
	case b == nil:
		return size, 0
	case call == kernel.Allocate && slices.Contains(b.diskFailures, program.Full):
		if size > 1 && !b.noSpaceLeft {
			allowed = w.engine.IntN(size)
		}
		if allowed == 0 {
			err = syscall.ENOSPC
		}
		b.noSpaceLeft = true
	case call != kernel.Sync && slices.Contains(b.diskFailures, program.FailedWrites) && w.engine.IntN(2) == 0,
		call == kernel.Sync && slices.Contains(b.diskFailures, program.FailedSyncs) && w.engine.IntN(2) == 0:
		err = syscall.EIO
	default:
		return size, 0
	}

	text := fmt.Sprintf("a write of %s ends after %d of %d bytes in %s", b.name, allowed, size, caller())
	if err != 0 && call == kernel.Sync {
		text = fmt.Sprintf("a sync of %s fails in %s, and loses the file's unsynced writes", b.name, caller())
	} else if err != 0 {
		text = fmt.Sprintf("a file call of %s fails with %q in %s", b.name, err.Error(), caller())
	}
	if text != b.lastDiskError {
		w.engine.Logf("%s", text)
	}
	b.lastDiskError = text
	return allowed, err
}

// restartAfterDiskErrors restarts the processes that have seen a disk error, as an operator would once the disk is
// repaired. Many programs deliberately stop serving until then.
func (w *World) restartAfterDiskErrors() {
	for _, m := range w.which(func(b *boot) bool { return b.lastDiskError != "" }) {
		w.engine.Logf("%s is restarted, because it has seen a disk error", m.name)
		m.downs++
		m.kill(false)
		m.up()
	}
}

// fileCallTime is the mean duration of a call that changes a file.
const fileCallTime = 20 * time.Microsecond

// moment implements kernel.Options.Moment.
func (w *World) moment(p *kernel.Process, k kernel.Moment) time.Duration {
	b := w.bootOf(p)
	if b != nil && k.Kind == kernel.Dialed {
		b.dialed = true
	}
	if b == nil || b.site == 0 {
		return 0
	}
	switch k.Kind {
	case kernel.Dialed, kernel.Accepted:
		w.engine.Reach(program.Connected, b.site, k.Conn)
	case kernel.Changing:
		b.noteWrite()
		b.reach(&w.changes, program.Changing, program.RareChanging)
		return fileCallTime/2 + w.below(fileCallTime)
	case kernel.Synced:
		b.reach(&w.synced, program.Synced, program.RareSynced)
	case kernel.Syncing:
		b.noteWrite()
		b.reach(&w.syncing, program.Syncing, program.RareSyncing)
		d := w.plan.SyncTime/2 + w.below(w.plan.SyncTime)
		if b.slowDisks > 0 {
			d += w.below(300 * time.Millisecond)
		}
		return max(d, time.Until(b.diskStalled))
	}
	return 0
}

// A census counts the occurrences of a moment by their place in the code.
type census struct {
	places map[place]int
	total  int
}

// rareShare is the inverse of the share of all occurrences below which a place in the code is rare.
const rareShare = 16

// reach announces a moment, and its rare form if it seldom comes from the caller's place.
func (b *boot) reach(c *census, moment, rare engine.Moment) {
	if c.places == nil {
		c.places = map[place]int{}
	}
	here := here()
	c.places[here]++
	c.total++
	if c.places[here] <= 2 || c.places[here]*rareShare < c.total {
		b.world.engine.Reach(rare, b.site, nil)
	}
	b.world.engine.Reach(moment, b.site, nil)
}
