package mixed

import (
	"context"
	"errors"
	"fmt"
	"os/signal"
	"syscall"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/host/system/ctxtime"
	"github.com/seaworthy-raft/seaworthy/progsim"
)

// An installation is what a machine starts whenever it boots.
type installation struct {
	// build is nil for a machine that stays stopped.
	build *Build
	// id is the replica's, and pinned sets --max-cluster-version. A multiraft host has neither.
	id     int
	pinned bool
}

func (i installation) String() string {
	switch {
	case i.build == nil:
		return "nothing"
	case i.pinned:
		return i.build.Name + " with --max-cluster-version"
	}
	return i.build.Name
}

// A machine runs its installation, and restarts when the operator changes that.
type machine struct {
	world *progsim.World
	name  string
	// program runs until ctx is done.
	program func(ctx context.Context, dir string, i installation) error

	installed, booted installation
	// abrupt means that the process is killed for the next change, instead of being shut down.
	abrupt bool
}

const (
	// pollInterval is how soon a machine notices a decision of the operator, and the operator its result.
	pollInterval = 100 * time.Millisecond
	// shutdownTime is how long a graceful stop may take before the process is killed.
	shutdownTime = 10 * time.Second
)

// errRestart makes progsim kill the process, and boot the machine again a second later. It tolerates that twice for
// each machine after the faults: once for a change that has begun earlier, and once for the operator's last one.
var errRestart = errors.New("the operator restarts it")

// boot is the machine's main function.
func (m *machine) boot(dir string) error {
	terminated, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()

	for m.installed.build == nil {
		m.booted = m.installed
		if !ctxtime.Sleep(terminated, pollInterval) {
			return nil
		}
	}
	own := m.installed
	m.booted = own
	fmt.Println("starts", own)

	ctx, shutDown := context.WithCancel(terminated)
	defer shutDown()
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		err := m.program(ctx, dir, own)
		if ctx.Err() == nil {
			m.world.Failf(noExit, "%s has ended on %s: %v", own, m.name, err)
		}
	}()

	for m.installed == own {
		if !ctxtime.Sleep(terminated, pollInterval) {
			<-ended
			return nil
		}
	}
	if !m.abrupt {
		shutDown()
		select {
		case <-ended:
		case <-time.After(shutdownTime):
		}
	}
	return errRestart
}

// await polls until a condition holds. The limits of progsim end a run in which it never does.
func await(condition func() bool) {
	for !condition() {
		time.Sleep(pollInterval)
	}
}
