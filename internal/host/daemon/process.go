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

	"github.com/seaworthy-raft/seaworthy/internal/host/connlimit"
	"github.com/seaworthy-raft/seaworthy/server"
)

// Process is a replica with its HTTP and Redis servers.
type Process struct {
	Replica *server.Server
	HTTP    *http.Server

	setup    *Setup
	instance Instance
	frontend Frontend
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
	if p.frontend, err = instance.Serve(running, setup); err != nil {
		return nil, err
	}
	logger, secrets := setup.Logger, setup.Secrets
	limit, httpRefusal, redisRefusal := connlimit.New(setup.ClientsMax, logger), tooManyHTTP, tooManyRedis
	if secrets.HasTLS() {
		httpRefusal, redisRefusal = "", "" // a refusal would need a handshake
	}
	l = secrets.Listen(limit.Listen(l, 100, httpRefusal), false)
	if redisListener != nil {
		redisListener = secrets.Listen(limit.Listen(redisListener, 90, redisRefusal), false) // health checks still get through
	}
	p.HTTP = NewHTTPServer(p.frontend.HTTP, logger)
	p.HTTP.ConnState = limit.ConnState
	if p.frontend.Drain != nil {
		p.HTTP.RegisterOnShutdown(p.frontend.Drain)
	}
	p.done.Go(func() {
		if err := p.HTTP.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			logger.Error("the HTTP server has stopped", "error", err)
		}
	})
	if redisListener != nil {
		p.done.Go(func() {
			if err := p.frontend.Redis.Serve(redisListener); err != nil {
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

// readyTimeout is how long a replica waits to catch up before it reports readiness anyway, because its peers may be
// started only after that report.
const readyTimeout = 30 * time.Second

// ready waits until the replica has caught up, and returns false after readyTimeout. This makes a rolling restart wait
// for each replica in turn.
func (p *Process) ready(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	for ctx.Err() == nil {
		if p.Replica.Barrier(ctx) == nil {
			return true
		}
		select {
		case <-ctx.Done():
		case <-time.After(100 * time.Millisecond):
		}
	}
	return false
}

// drainTime bounds the leadership transfer and the in-flight requests at shutdown.
const drainTime = 5 * time.Second

// shutdown transfers leadership, drains in-flight requests, which may need the new leader, and stops.
func (p *Process) shutdown() error {
	ctx, cancel := context.WithTimeout(context.Background(), drainTime)
	defer cancel()
	for _, err := range []error{p.resign(ctx), p.Drain(ctx)} {
		if err != nil && ctx.Err() == nil { // running out of time is not an error
			return p.abort(err)
		}
	}
	return p.Kill()
}

// resign lets a sole voter go on leading, because nobody else could answer the requests in flight.
func (p *Process) resign(ctx context.Context) error {
	if s, err := p.Replica.Status(ctx); err == nil && len(s.Configuration.Voters) == 1 && len(s.Configuration.Outgoing) == 0 {
		return nil
	}
	return p.Replica.Resign(ctx)
}

// Drain stops accepting clients, and waits for their requests until ctx is done.
func (p *Process) Drain(ctx context.Context) error {
	err := errors.Join(p.HTTP.Shutdown(ctx), p.frontend.Redis.Shutdown(ctx))
	if p.frontend.Wait != nil {
		err = errors.Join(err, p.frontend.Wait(ctx))
	}
	return err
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
	if p.frontend.Stop != nil {
		p.frontend.Stop()
	}
	err := errors.Join(p.HTTP.Close(), p.frontend.Redis.Close())
	p.done.Wait()
	return err
}
