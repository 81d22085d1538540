package nemesis

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/linearizability"
	"github.com/seaworthy-raft/seaworthy/verify/lockload"
)

// era is the clients' work between two restores or recoveries. Those may lose acknowledged writes, so each era has keys
// of its own and is checked for linearizability by itself. The veterans check what must hold across eras.
type era struct {
	work   Workload
	redis  redisWork
	locks  *lockload.Contest
	stop   chan struct{}
	cancel context.CancelFunc
	done   chan error // nil: the era has ended
}

// beginEra starts the clients.
func (r *run) beginEra() {
	ctx, cancel := context.WithCancel(r.ctx)
	e := &era{work: Workload{Rate: r.Rate, start: r.start}, stop: make(chan struct{}), cancel: cancel,
		done: make(chan error, 1)}
	r.eras++
	if r.eras > 1 {
		e.work.suffix = fmt.Sprintf("-era-%d", r.eras)
	}
	e.work.credentials, e.redis.credentials = r.cluster.credentials, r.cluster.credentials
	e.redis.suffix = e.work.suffix
	e.redis.pause = time.Second * 2 * redisClients / time.Duration(max(2, r.Rate)) // half as many commands as the others
	e.locks = r.newContest(ctx, &e.work)
	r.era = e
	go func(done chan<- error) {
		var others sync.WaitGroup
		others.Go(func() { e.redis.run(ctx, r.cluster.RedisAddresses(), e.stop) })
		contending, stopContending := context.WithCancel(ctx)
		var contended error
		others.Go(func() { contended = e.locks.Run(contending) })
		err := e.work.Run(ctx, r.cluster.Addresses(), clients, e.stop)
		stopContending()
		others.Wait()
		done <- errors.Join(err, contended)
	}(e.done)
}

// endEra stops the clients and checks their history, unless the run has failed with err already. After a failure it
// keeps the history in HistoryFile.
func (r *run) endEra(err error) error {
	e := r.era
	if e.done == nil {
		return err
	}
	defer e.cancel()
	if err != nil {
		e.cancel() // the clients may be waiting for a reply that never comes
	}
	close(e.stop)
	if worked := <-e.done; err == nil {
		err = worked
	}
	e.done = nil
	r.report.Operations += e.work.History.Len()
	r.report.Increments += e.work.increments()
	history, model := &e.work.History, linearizability.Model(linearizability.KV{})
	if err == nil {
		err = e.work.Judge()
	}
	if err == nil {
		if wrong, failed := e.redis.check(); failed != nil {
			history, model, err = wrong.history, linearizability.Register{}, failed
		}
	}
	if err == nil {
		err = r.checkLocks(e.locks)
	}
	if err != nil {
		err = errors.Join(err, keep(history, model, filepath.Join(r.Dir, HistoryFile)))
	}
	return err
}

// HistoryFile is the file under Options.Dir in which a failed run leaves the clients' history, for simrun check.
const HistoryFile = "history.json"

func keep(h *linearizability.History, m linearizability.Model, name string) error {
	f, err := os.Create(name)
	if err != nil {
		return err
	}
	return errors.Join(h.Write(f, m), f.Close())
}
