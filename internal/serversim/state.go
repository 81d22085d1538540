package serversim

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/engine"
	"github.com/seaworthy-raft/seaworthy/internal/host/system"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// StateDir returns a real directory with the state machine's own files, as the replica's previous process left them.
// A Workload calls it in Launch, and closes the files in OnExit. They must lie directly in the directory, and change
// only within [Process.Commit]. Disk faults can make StateDir fail; see [Process.FailLaunch].
func (p *Process) StateDir() (string, error) {
	if p.stateDir != "" {
		return p.stateDir, nil
	}
	dir := filepath.Join(p.world.scratchDir(), filepath.Base(p.Config.Dir))
	release, err := p.System.OpenState(dir)
	if err != nil {
		return "", err
	}
	p.stateDir, p.releaseState = dir, release
	return dir, nil
}

// Commit calls write, which changes the files in StateDir and need not sync them. It takes the time of an fsync, and
// a crash or a power loss keeps either all of write's changes or none. If the disk fails or the process has been killed,
// Commit returns an error instead. On a full disk that matches syscall.ENOSPC, and the caller should try again.
func (p *Process) Commit(write func() error) error {
	return system.At(p.stateDir).Commit(filepath.Join(p.stateDir, "state"), write)
}

// SyncError returns an I/O error if the state machine's Sync is to fail. That must halt the replica.
func (p *Process) SyncError() error {
	err := p.System.AccessState()
	if err == nil || !p.started.Load() {
		return err
	}

	p.world.Go(func() {
		// The replica gets a second in which all its goroutines can run.
		const poll = 10 * time.Millisecond
		for left := time.Second; left > 0; {
			if !Sleep(p.terminated, poll) || isClosed(p.Server.Done()) || !p.Alive() {
				return
			}
			if !p.PausedWithin(poll) {
				left -= poll
			}
		}
		p.world.Fail(plan.Durability, fmt.Sprintf("%v runs on after the Sync of its state has failed", p))
	})
	return err
}

// FailLaunch makes the start fail. Launch calls it if it cannot open the state machine, and then returns nils. The
// error matches server.ErrDirectory if a restart will not help.
func (p *Process) FailLaunch(err error) { p.launchErr = err }

// exit ends a process that Launch has prepared.
func (p *Process) exit() {
	if p.OnExit != nil {
		p.OnExit()
	}
	if p.releaseState != nil {
		p.releaseState()
	}
}

// stateIndex returns the last entry that a state machine with its own disk has applied, and otherwise zero.
func stateIndex(m replica.StateMachine) uint64 {
	var options replica.Options
	options.Resume(m)
	return uint64(options.Applied.Index)
}

// scratchDir returns the run's real directory, and creates it on first use.
func (w *World) scratchDir() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.scratch == "" {
		var err error
		w.scratch, err = os.MkdirTemp(cmp.Or(os.Getenv(engine.ScratchVariable), plan.ScratchRoot()), "serversim")
		if err != nil {
			panic(fmt.Sprint("the simulation needs a temporary directory: ", err))
		}
	}
	return w.scratch
}

func (w *World) removeScratch() {
	if w.scratch != "" {
		_ = os.RemoveAll(w.scratch) // the result does not depend on it
	}
}

// Dir returns the process's data directory, which is simulated.
func (p *Process) Dir() string { return p.Config.Dir }

// Running returns a context that is done once the process is dead or is shutting down.
func (p *Process) Running() context.Context { return p.terminated }

// NoteDamage reports that Launch has found the state machine's files corrupt.
func (p *Process) NoteDamage(err error) {
	if p.Alive() {
		p.Justify(plan.NoHalt, StateCorrupt, "%v has found its state corrupt: %v", p, err)
	}
}
