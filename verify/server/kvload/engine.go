package kvload

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/serversim"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/kv/bolt"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/server"
)

const keysFile = "keys.db"

// openStore opens the store of a starting process, as kvd does. The engine is nil for a store in memory.
func (l *workload) openStore(p *serversim.Process, limits kv.Limits) (*kv.Machine, *bolt.Durable, error) {
	if !l.world.Plan.Durable {
		return kv.New(limits), nil, nil
	}
	dir, err := p.StateDir()
	if err != nil {
		return nil, nil, err
	}
	file := filepath.Join(dir, keysFile)
	eagerness := [...]int{1, 1, 128, 1024}[l.world.NewRandom().IntN(4)]
	if l.world.Plan.Has(plan.SlowSnapshot) {
		eagerness = 1 << 16
	}
	background := l.world.NewRandom().IntN(4) != 0 // as kvd does; a program that embeds the store need not
	m, engine, err := resume(file, limits, eagerness, background)
	if errors.Is(err, kv.ErrDamaged) {
		p.NoteDamage(err)
		if needed, failed := server.NeedsState(p.Dir()); failed != nil {
			return nil, nil, failed
		} else if needed {
			return nil, nil, fmt.Errorf("%w: %w: %w", server.ErrDirectory, replica.ErrStateLost, err)
		}
		p.Logger.Warn("the engine's file is corrupt, and is rebuilt from the log", "error", err)
		if err := os.Remove(file); err != nil {
			return nil, nil, err
		}
		m, engine, err = resume(file, limits, eagerness, background)
	}
	if err != nil {
		return nil, nil, err
	}
	engine.OnFull(func() bool { return serversim.Sleep(p.Running(), 200*time.Millisecond) })
	p.OnExit = func() { _ = engine.Close() } // it writes nothing
	return m, engine, nil
}

// eager overstates an engine's unsaved changes, so that a run's few writes cause saves between snapshots, and during them.
type eager struct {
	*bolt.Durable
	factor int
}

func (e eager) Unsaved() int { return e.Durable.Unsaved() * e.factor }

// eagerBackground is eager for an engine that saves in the background.
type eagerBackground struct {
	bolt.Background
	factor int
}

func (e eagerBackground) Unsaved() int { return e.Durable.Unsaved() * e.factor }

func resume(file string, limits kv.Limits, eagerness int, background bool) (*kv.Machine, *bolt.Durable, error) {
	engine, err := bolt.OpenDurable(file)
	if err != nil {
		return nil, nil, err
	}
	var saver kv.DurableEngine = eager{engine, eagerness}
	if background {
		saver = eagerBackground{bolt.Background{Durable: engine}, eagerness}
	}
	m, err := kv.Resume(limits, saver)
	if err != nil {
		return nil, nil, errors.Join(fmt.Errorf("%s: %w", file, err), engine.Close())
	}
	return m, engine, nil
}
