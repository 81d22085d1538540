// Package kvload is the serversim workload of the key-value store: the HTTP and Redis servers, the Go client, plain
// HTTP and Redis clients, watches, and locks.
//
// Every write carries a unique value. The changes that the state machines make therefore say which writes took effect,
// when and how often, and each answer that a client received is checked against them.
package kvload

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/host/logqueue"
	"github.com/seaworthy-raft/seaworthy/internal/serversim"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/daemon"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/kvserver"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/verify/server/simclient"
)

type workload struct {
	simclient.Operator
	world  *serversim.World
	stores sync.Map // from a process to its *corruptible

	mu        sync.Mutex
	histories []*history // one per cluster, oldest first
	writes    []*write   // by number
	reads     []*read
	views     []view
	callbacks []*callback
	watchers  []*watcher
	elections []*election
	shelves   int
	tours     int
}

// New returns the workload for one run.
func New(w *serversim.World) serversim.Workload {
	return &workload{Operator: simclient.Operator{World: w}, world: w}
}

// Launch implements serversim.Workload. It wires a replica as kvd does.
func (l *workload) Launch(p *serversim.Process) (replica.StateMachine, func() func(context.Context)) {
	machine, engine, err := l.openStore(p, kv.DefaultLimits())
	if err != nil {
		p.FailLaunch(err)
		return nil, nil
	}
	changes := kvserver.NewChanges(machine)
	machine.Observe(&tap{load: l, process: p, machine: machine, history: l.historyOf(p.Cluster), next: changes})
	return l.asBuild(p, l.maybeCorruptible(p, machine, engine)), func() func(context.Context) {
		options := l.secure(p, kvserver.Options{Changes: changes, Logger: p.Logger, OfferBatches: true,
			QuotaBytes: l.world.Plan.QuotaBytes})
		redis := kvserver.NewRedis(p.Server, options)
		frontend := daemon.Frontend{HTTP: redis.Web(), Redis: redis, Drain: changes.Close}
		setup := &daemon.Setup{Secrets: p.Secrets, ClientsMax: clientsMax, Logger: new(logqueue.Queue).Wrap(p.Logger)}
		process, _ := daemon.Serve(p.Server, instance{frontend}, setup, // only the instance could fail
			p.Host.Listen(serversim.ClientAddress(p.Slot)), p.Host.Listen(serversim.RedisAddress(p.Slot)))
		return func(ctx context.Context) {
			_ = process.Drain(ctx) // a timeout is no error
			_ = process.Disconnect()
		}
	}
}

// clientsMax is more connections than the clients of a run open.
const clientsMax = 10_000

// instance is a daemon.Instance whose state machine the world opens and closes.
type instance struct{ frontend daemon.Frontend }

func (i instance) Serve(*server.Server, *daemon.Setup) (daemon.Frontend, error) {
	return i.frontend, nil
}

func (instance) Close() error { return nil }

// Clients implements serversim.Workload.
func (l *workload) Clients(ctx context.Context, c *serversim.Cluster) {
	h := l.historyOf(c)
	shared := l.newGoClient(ctx, h)
	if shared == nil {
		return
	}
	if l.world.Plan.Short != "" {
		l.startVolleys(ctx, h, shared)
		return
	}
	l.readInherited(h)
	for _, run := range []func(*user){shared.request, shared.request, (*user).httpRequest, (*user).httpRequest,
		(*user).redisRequest, (*user).redisRequest, (*user).embeddedRequest, shared.shelfRequests(), (*user).redisResendable,
		(*user).tour} {
		l.startUser(ctx, h, run, l.world.Pause)
	}
	if l.world.Plan.Dense {
		l.startCrowd(ctx, h, shared)
	}
	l.startWatchers(h, shared)
	l.startLocks(ctx, h)
	l.startElection(ctx, h, shared)
}

// startVolleys starts the clients of a short plan.
func (l *workload) startVolleys(ctx context.Context, h *history, shared *goClient) {
	requests := map[plan.Protocol][]func(*user){
		plan.ServerProtocol: {(*user).embeddedRequest},
		plan.HTTPProtocol:   {shared.request, (*user).httpRequest},
		plan.RedisProtocol:  {(*user).redisRequest},
	}[l.world.Plan.Short]
	if l.world.Plan.Short == plan.HTTPProtocol {
		l.startWatchers(h, shared)
	}
	l.world.Volleys(ctx, func(r *rand.Rand) {
		u := l.newUser(h, "")
		defer u.Disconnect()
		for range 2 {
			requests[r.IntN(len(requests))](u)
		}
	})
}

// startUser starts a client that makes a request after each pause.
func (l *workload) startUser(ctx context.Context, h *history, run func(*user), pause func(*rand.Rand) time.Duration) {
	u := l.newUser(h, "")
	u.Go(ctx, pause, func() { run(u) }, func() { u.readExpiring(u.recentExpiring()) })
}

// startCrowd starts clients of all protocols that send their requests at the same moments, until the plan's end.
func (l *workload) startCrowd(ctx context.Context, h *history, shared *goClient) {
	const interval = 800 * time.Millisecond
	ctx, cancel := context.WithTimeout(ctx, l.world.Plan.Duration)
	context.AfterFunc(ctx, cancel)
	together := func(r *rand.Rand) time.Duration {
		return interval - l.world.Now()%interval + time.Duration(r.Int64N(2)*r.Int64N(int64(l.world.Plan.SyncTime)+1))
	}
	for range 4 {
		for _, run := range []func(*user){shared.request, (*user).httpRequest, (*user).redisRequest, (*user).redisRequest,
			(*user).embeddedRequest, (*user).embeddedRequest} {
			l.startUser(ctx, h, run, together)
		}
	}
}

// readInherited reads the latest keys with a TTL that a restored or recovered cluster may have from its parent.
func (l *workload) readInherited(h *history) {
	l.mu.Lock()
	keys := slices.DeleteFunc(h.inherited(), func(c change) bool { return !isKind(c.key, expiring) || c.gone != "" })
	l.mu.Unlock()
	u := l.newUser(h, "the operator")
	defer u.Disconnect()
	ctx, cancel := context.WithTimeout(l.world.Context(), time.Second)
	defer cancel()
	for _, c := range keys[max(0, len(keys)-3):] {
		_ = u.httpRead(ctx, u.Slot(), c.key, "")
	}
}

// Probe implements serversim.Workload.
func (l *workload) Probe(ctx context.Context, p *serversim.Process) error {
	u := l.newUser(l.historyOf(p.Cluster), fmt.Sprint("probe at ", p))
	u.Patient = true
	defer u.Disconnect()
	key := u.register()
	w := u.newWrite(key)
	u.httpWrite(ctx, p.Slot, w, http.MethodPut, "/v1/kv/"+key, w.value)
	if w.outcome != acknowledged && !w.overQuota {
		return errors.New("PUT: " + w.answer)
	}
	return u.httpRead(ctx, p.Slot, key, "")
}
