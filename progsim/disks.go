package progsim

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/engine"
	"github.com/seaworthy-raft/seaworthy/internal/engine/kernel"
	"github.com/seaworthy-raft/seaworthy/internal/engine/powerloss"
	"github.com/seaworthy-raft/seaworthy/internal/engine/program"
)

// mount gives a machine its disk, before the first boot. The client has none, so its files take no time and never fail.
func (m *machine) mount() (err error) {
	if m.disk != nil || m.site == 0 {
		return nil
	}
	w := m.world
	attic := ""
	if w.model.HasDiskFaults() {
		attic = filepath.Join("attic", m.name)
	}

	m.cacheRandom = rand.New(rand.NewPCG(w.plan.Seed, ^uint64(m.site)))
	o := powerloss.Options{POSIX: w.model.POSIX, CacheFailedWrites: m.cacheRandom.IntN(uncachedOneIn) > 0}
	m.disk, err = kernel.NewDisk(filepath.Join(engine.MachinesName, m.name), attic, o)
	return err
}

// The writes of a failed sync vanish at once on one disk in uncachedOneIn. On the others, they stay readable until a power
// loss, or until the end of a process evicts them, which one in evictionOneIn does.
const (
	uncachedOneIn = 3
	evictionOneIn = 3
)

// maybeEvict follows the end of a process.
func (m *machine) maybeEvict() {
	if m.disk != nil && m.cacheRandom.IntN(evictionOneIn) == 0 {
		m.logLosses(m.disk.Evict())
	}
}

// losePower takes the disk of a machine that is down to a state that a power loss can leave.
func (m *machine) losePower(s engine.Step) {
	if m.disk == nil {
		return
	}
	// The choices do not depend on the other steps, so that those can be removed.
	r := rand.New(rand.NewPCG(m.world.plan.Seed, uint64(s.At)+uint64(m.site)))
	m.logLosses(m.disk.LosePower(r))
}

// lossesShown is the number of losses that the timeline names for one power loss of one machine.
const lossesShown = 12

func (m *machine) logLosses(lost []powerloss.Loss) {
	for _, loss := range lost[:min(len(lost), lossesShown)] {
		m.logDamage("%s; written by %s", loss.Text, m.world.callChain(loss.By))
	}
	if len(lost) > lossesShown {
		m.logDamage("%d more changes are lost", len(lost)-lossesShown)
	}
}

// diskError implements kernel.Options.DiskError.
func (w *World) diskError(p *kernel.Process, call kernel.FileCall) (allowed int, err syscall.Errno) {
	b := w.bootOf(p)
	if b == nil {
		return call.Size, 0
	}
	b.writesDir = true
	if b.dirBursts.note(w.engine.Now()) {
		b.keepsWritingDir = true
	}

	isSync := call.Kind == kernel.Sync
	if isSync {
		b.noteDirSync()
	}

	switch {
	case call.Kind == kernel.Allocate && slices.Contains(b.diskFailures, program.Full):
		allowed = b.takeLastBlocks(call)
		if allowed == 0 {
			err = syscall.ENOSPC
		}
	case !isSync && slices.Contains(b.diskFailures, program.FailedWrites) && w.engine.IntN(2) == 0,
		isSync && slices.Contains(b.diskFailures, program.FailedSyncs) && w.engine.IntN(2) == 0:
		err = syscall.EIO
	default:
		return call.Size, 0
	}

	var text string
	switch {
	case err == 0:
		text = fmt.Sprintf("a write to %s ends after %d of %d bytes", call.File(), allowed, call.Size)
	case isSync:
		text = fmt.Sprintf("a sync of %s fails, so its unsynced writes will not reach the disk", call.File())
	default:
		text = fmt.Sprintf("a change of %s fails with %q", call.File(), err.Error())
	}
	text += "; called by " + w.callChain(callers())
	if text != b.lastDiskError {
		b.logDamage("%s", text)
	}
	b.lastDiskError = text
	b.hit(program.DiskError)
	return allowed, err
}

// takeLastBlocks returns how many bytes of a write fit on the full disk: those in allocated blocks and, for the first call
// that meets the fault, some of the further blocks that it needs.
func (m *machine) takeLastBlocks(call kernel.FileCall) int {
	const block = powerloss.BlockBytes
	first := !m.noSpaceLeft
	m.noSpaceLeft = true
	if !first || call.Size == 0 {
		return call.Allocated
	}

	lead := int((call.Offset + int64(call.Allocated)) % block) // a write can begin in the middle of a hole
	needed := (lead + call.Size - call.Allocated + block - 1) / block
	return call.Allocated + max(0, m.world.engine.IntN(needed)*block-lead)
}

// restartAfterDiskErrors restarts the processes that have seen a disk error, as an operator would once the disk is
// repaired. Many programs deliberately return errors until then. A restart would hide a deadlock, however, so each
// process must first end the waits that it is in, unless it is fail-stop.
func (w *World) restartAfterDiskErrors() {
	repaired := time.Now()
	affected := func() []*machine { return w.which(func(b *boot) bool { return b.lastDiskError != "" }) }
	restartThoseNotStuck := func() (done bool) {
		for _, m := range affected() {
			if m.mayExit() || !m.current.waitsSince(repaired) {
				w.engine.Logf("%s is restarted, because it has seen a disk error", m.name)
				m.current.noteKill()
				m.downs++
				m.kill(false)
				m.up()
			}
		}
		return len(affected()) == 0
	}

	if w.running() && !restartThoseNotStuck() && !w.await(restartThoseNotStuck) {
		stuck := affected()
		w.failLiveness(engine.NoDeadlock, fmt.Sprintf("%s still hangs %v after the faults, and has seen a disk error:\n%s\n%s",
			names(stuck), w.patience(), stuck[0].current.lastDiskError, w.stacks(stuck...)))
	}
}

// waitsSince reports whether the process's start, its shutdown, one of its calls or a wait for a mutex has lasted since a
// time, at which the faults had ended.
func (b *boot) waitsSince(t time.Time) bool {
	return !b.hasStarted() || b.isStopping() || (len(b.calls) > 0 && !b.calls[0].After(t)) || b.process.MutexWait() > time.Since(t)
}

// fileCallTime is the mean duration of a call that changes a file.
const fileCallTime = 20 * time.Microsecond

// moment implements kernel.Options.Moment.
func (w *World) moment(p *kernel.Process, k kernel.Moment) time.Duration {
	b := w.bootOf(p)
	if b != nil && k.Kind == kernel.Dialed {
		b.dialed = true
		b.connected = true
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
	case kernel.Bypassing:
		b.outside = cmp.Or(b.outside, k.Path)
	case kernel.Synced:
		b.reach(&w.synced, program.Synced, program.RareSynced)
	case kernel.Syncing:
		if k.WholeDisk {
			b.noteDirSync()
		}
		b.noteWrite()
		b.reach(&w.syncing, program.Syncing, program.RareSyncing)
		d := w.plan.SyncTime/2 + w.below(w.plan.SyncTime)
		if b.slowDisks > 0 {
			d += w.below(300 * time.Millisecond)
		}
		if b.slowDisks > 0 || time.Now().Before(b.diskStalled) {
			b.hit(program.SlowDisk)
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
