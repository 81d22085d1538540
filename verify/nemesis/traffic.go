package nemesis

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/linearizability"
	"github.com/seaworthy-raft/seaworthy/verify/caller"
)

// traffic holds all the clients of a run: those of HTTP, those of Redis, and those that contend for locks.
type traffic struct {
	work   Workload
	redis  redisWork
	locks  *caller.Contest
	stop   chan struct{}
	cancel context.CancelFunc
	done   chan error
}

// startClients starts the clients.
func (r *run) startClients() {
	ctx, cancel := context.WithCancel(r.ctx)
	t := &traffic{work: Workload{Rate: r.Rate, start: time.Now()}, stop: make(chan struct{}), cancel: cancel,
		done: make(chan error, 1)}
	t.redis.pause = time.Second * 2 * redisClients / time.Duration(max(2, r.Rate)) // half as many commands as the others
	t.locks = r.newContest(ctx, &t.work)
	r.traffic = t
	go func() {
		var others sync.WaitGroup
		others.Go(func() { t.redis.run(ctx, r.cluster.RedisAddresses(), t.stop) })
		contending, stopContending := context.WithCancel(ctx)
		var contended error
		others.Go(func() { contended = t.locks.Run(contending) })
		err := t.work.Run(ctx, r.cluster.Addresses(), clients, t.stop)
		stopContending()
		others.Wait()
		t.done <- errors.Join(err, contended)
	}()
}

// stopClients stops the clients and checks their history, unless the run has failed with err already. After a failure it
// keeps the history in HistoryFile.
func (r *run) stopClients(err error) error {
	t := r.traffic
	defer t.cancel()
	if err != nil {
		t.cancel() // the clients may be waiting for a reply that never comes
	}
	close(t.stop)
	if worked := <-t.done; err == nil {
		err = worked
	}
	r.report.Operations += t.work.History.Len()
	r.report.Increments += t.work.increments()
	history, model := &t.work.History, linearizability.Model(linearizability.KV{})
	if err == nil {
		err = t.work.Judge()
	}
	if err == nil {
		if wrong, failed := t.redis.check(); failed != nil {
			history, model, err = wrong.history, linearizability.Register{}, failed
		}
	}
	if err == nil {
		err = r.checkLocks(t.locks)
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
