package daemon

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/servicekit/connlimit"
	"github.com/seaworthy-raft/seaworthy/server"
)

// Process is a replica with its HTTP and Redis servers.
type Process struct {
	Replica *server.Server
	HTTP    *http.Server

	setup    *Setup
	instance Instance
	frontend Frontend
	redis    redisPort
	done     sync.WaitGroup // the goroutines that accept clients
}

// What a client receives if there are too many connections.
const (
	tooManyHTTP = "HTTP/1.1 429 Too Many Requests\r\nConnection: close\r\nRetry-After: 1\r\nContent-Type: application/json\r\n" +
		"X-Content-Type-Options: nosniff\r\n\r\n" +
		`{"code":"busy","message":"too many client connections; see --max-clients","applied":"no"}` + "\n"
	tooManyRedis = "-ERR max number of clients reached\r\n"
)

// Launch starts a replica, and serves its clients.
func Launch(c server.Config, setup *Setup, app App) (*Process, error) {
	return launch(c, setup, app, 1)
}

// launch is Launch for one of several replicas in this process.
func launch(c server.Config, setup *Setup, app App, replicas int) (_ *Process, err error) {
	var listeners []net.Listener
	defer func() {
		for i := 0; err != nil && i < len(listeners); i++ {
			_ = listeners[i].Close() // the replica may have closed its own
		}
	}()
	addresses := []string{setup.Peers, setup.Clients}
	if setup.Redis != "" {
		addresses = append(addresses, setup.Redis)
	}
	for _, at := range addresses {
		l, err := net.Listen("tcp", at)
		if err != nil {
			return nil, err
		}
		listeners = append(listeners, l)
	}
	if setup.Secrets.HasTLS() {
		c.Dial = setup.Secrets.Dial
	}
	c.Listener, c.Logger = setup.Secrets.Listen(listeners[0], true), setup.Logger
	instance, err := openLocked(app, &c, replicas)
	if err != nil {
		return nil, err
	}
	running, err := server.Start(c)
	if err != nil {
		return nil, errors.Join(err, instance.Close())
	}
	var redis net.Listener
	if setup.Redis != "" {
		redis = listeners[2]
	}
	p, err := Serve(running, instance, setup, listeners[1], redis)
	if err != nil {
		return nil, errors.Join(err, running.Close(), instance.Close())
	}
	go setup.Secrets.Watch(running.Done())
	return p, nil
}

// Serve serves the clients of a replica that has started. It adds TLS and the limit on connections to the listeners,
// and takes them over unless it fails. redisListener may be nil.
func Serve(running *server.Server, instance Instance, setup *Setup, l, redisListener net.Listener) (_ *Process, err error) {
	p := &Process{Replica: running, setup: setup, instance: instance}
	p.frontend, err = instance.Serve(running, setup)
	if err != nil {
		return nil, err
	}
	logger, secrets := setup.Logger, setup.Secrets
	limit, httpRefusal, redisRefusal := connlimit.New(setup.ClientsMax, logger), tooManyHTTP, tooManyRedis
	if secrets.HasTLS() {
		httpRefusal, redisRefusal = "", "" // a refusal would need a handshake
	}
	l = secrets.Listen(limit.Listen(l, 100, httpRefusal), false)
	if redisListener != nil {
		p.redis.Listener = secrets.Listen(limit.Listen(redisListener, 90, redisRefusal), false) // health checks still get through
	}
	p.HTTP = NewHTTPServer(p.frontend.HTTP, logger)
	p.HTTP.ConnState = limit.ConnState
	p.done.Go(func() {
		if err := p.HTTP.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			logger.Error("the HTTP server has stopped", "error", err)
		}
	})
	if redisListener != nil {
		p.done.Go(func() {
			if err := p.frontend.Redis.Serve(&p.redis); err != nil {
				logger.Error("the Redis server has stopped", "error", err)
			}
		})
	}
	return p, nil
}

// NewHTTPServer returns a server whose limits keep slow clients from holding connections.
func NewHTTPServer(h http.Handler, logger *slog.Logger) *http.Server {
	return &http.Server{
		Handler:           h,
		ReadHeaderTimeout: 5 * time.Second,
		ReadTimeout:       30 * time.Second,
		WriteTimeout:      30 * time.Second,
		IdleTimeout:       2 * time.Minute,
		MaxHeaderBytes:    16 << 10,
		ErrorLog:          slog.NewLogLogger(logger.Handler(), slog.LevelWarn),
	}
}

// Each step of a shutdown has its own time, so that a slow one cannot use up that of the next.
const (
	// resignTime bounds the leadership transfer, which the core aborts after one election timeout.
	resignTime = 3 * time.Second
	// drainTime is how long the replica keeps running for the requests in flight.
	drainTime = 5 * time.Second
	// answerTime is how long connections stay open after that, for the errors of the requests that have not finished.
	answerTime = time.Second
)

// shutdown transfers leadership, drains in-flight requests, which may need the new leader, and stops.
//
// Some clients resend a command if its connection breaks. So if the drain runs out of time, the replica stops before the
// connections do, and the remaining commands are answered with its errors.
func (p *Process) shutdown() error {
	// A sole voter leads until the drain has ended, because no other replica could answer the requests in flight.
	sole := p.isSoleVoter()
	if !sole {
		if err := p.resign(); err != nil {
			return p.abort(err)
		}
	}

	ctx, cancel := context.WithTimeout(context.Background(), drainTime+answerTime)
	defer cancel()
	drained := make(chan error, 1)
	go func() { drained <- p.Drain(ctx) }()

	var drainErr, closeErr error
	select {
	case drainErr = <-drained:
		if sole {
			p.stopFrontend()
			closeErr = p.resign() // which records the log time
		}
	case <-time.After(drainTime):
		p.stopFrontend()
		closeErr = p.Replica.Close()
		drainErr = <-drained
	}
	if drainErr != nil && ctx.Err() == nil { // running out of time is not an error
		return errors.Join(p.abort(drainErr), closeErr)
	}
	return errors.Join(p.Kill(), closeErr)
}

func (p *Process) isSoleVoter() bool {
	ctx, cancel := context.WithTimeout(context.Background(), resignTime)
	defer cancel()
	s, err := p.Replica.Status(ctx)
	return err == nil && len(s.Configuration.Voters) == 1 && len(s.Configuration.Outgoing) == 0
}

// resign transfers leadership, or gives up after resignTime.
func (p *Process) resign() error {
	ctx, cancel := context.WithTimeout(context.Background(), resignTime)
	defer cancel()
	err := p.Replica.Resign(ctx)
	if ctx.Err() != nil { // the other replicas hold an election instead
		return nil
	}
	return err
}

// Drain stops accepting clients, and waits for their requests until ctx is done. All protocols drain at the same time.
func (p *Process) Drain(ctx context.Context) error {
	if p.frontend.Drain != nil {
		p.frontend.Drain()
	}

	drainRedis := func(ctx context.Context) error {
		defer p.redis.release()
		return p.frontend.Redis.Shutdown(ctx)
	}
	steps := []func(context.Context) error{p.HTTP.Shutdown, drainRedis}
	if p.frontend.Wait != nil {
		steps = append(steps, p.frontend.Wait)
	}
	errs := make([]error, len(steps))
	var draining sync.WaitGroup
	for i, step := range steps {
		draining.Go(func() { errs[i] = step(ctx) })
	}
	draining.Wait()
	return errors.Join(errs...)
}

// abort stops the process after err, and returns the cause. A failing replica answers requests with server.ErrClosed
// before it reports its own error, which decides the exit code.
func (p *Process) abort(err error) error {
	killed := p.Kill()
	return errors.Join(cmp.Or(p.Replica.Err(), err), killed)
}

// Kill stops immediately, like a crash.
func (p *Process) Kill() error {
	return errors.Join(p.Disconnect(), p.Replica.Close(), p.instance.Close())
}

// Disconnect closes the listeners and connections of clients, and leaves the replica running.
func (p *Process) Disconnect() error {
	p.stopFrontend()
	err := errors.Join(p.HTTP.Close(), p.frontend.Redis.Close())
	p.done.Wait()
	return err
}

func (p *Process) stopFrontend() {
	if p.frontend.Stop != nil {
		p.frontend.Stop()
	}
}
