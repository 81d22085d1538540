package main

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/connlimit"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/kvserver"
	"github.com/seaworthy-raft/seaworthy/server"
)

// process is a replica with its HTTP and Redis servers.
type process struct {
	access
	replica *server.Server
	engine  io.Closer          // of the store
	stop    context.CancelFunc // ends the engine's wait for disk space
	http    *http.Server
	redis   *kvserver.Redis
	done    sync.WaitGroup // the goroutines that accept clients
}

// What a client receives if there are too many connections.
const (
	tooManyHTTP = "HTTP/1.1 429 Too Many Requests\r\nConnection: close\r\nRetry-After: 1\r\nContent-Type: application/json\r\n" +
		"X-Content-Type-Options: nosniff\r\n\r\n" +
		`{"code":"busy","message":"too many client connections; see --max-clients","applied":"no"}` + "\n"
	tooManyRedis = "-ERR max number of clients reached\r\n"
)

// launch starts a replica on the given store. It listens for peers, for HTTP clients and, unless redis is empty, for
// Redis clients.
func launch(c server.Config, store storeOptions, peers, clients, redis string, a access, profile bool, clientsMax int, logger *slog.Logger) (*process, error) {
	var err error
	if c.Listener, err = net.Listen("tcp", peers); err != nil {
		return nil, err
	}
	l, err := net.Listen("tcp", clients)
	if err != nil {
		return nil, errors.Join(err, c.Listener.Close())
	}
	var redisListener net.Listener
	if redis != "" {
		if redisListener, err = net.Listen("tcp", redis); err != nil {
			return nil, errors.Join(err, c.Listener.Close(), l.Close())
		}
	}
	limit, httpRefusal, redisRefusal := connlimit.New(clientsMax, logger), tooManyHTTP, tooManyRedis
	if a.secrets.HasTLS() { // a refusal would need a handshake
		httpRefusal, redisRefusal = "", ""
	}
	if l = limit.Listen(l, 100, httpRefusal); redisListener != nil {
		redisListener = limit.Listen(redisListener, 90, redisRefusal) // health checks still get through
	}
	p := &process{access: a}
	o := kvserver.Options{Logger: logger, Profile: profile}
	a.configure(&c, &o)
	c.Listener, l = a.secrets.Listen(c.Listener, true), a.secrets.Listen(l, false)
	if redisListener != nil {
		redisListener = a.secrets.Listen(redisListener, false)
	}
	store.limit(&c, &o)
	var machine *kv.Machine
	if machine, p.engine, err = newStore(store.engine, c.Dir); err != nil {
		err = errors.Join(err, c.Listener.Close())
	} else {
		o.Changes = kvserver.NewChanges(machine)
		c.Machine, c.Logger = machine, logger
		if p.replica, err = server.Start(c); err != nil {
			err = errors.Join(err, p.engine.Close())
		}
	}
	if err != nil {
		if redisListener != nil {
			err = errors.Join(err, redisListener.Close())
		}
		return nil, errors.Join(err, l.Close())
	}
	go a.secrets.Watch(p.replica.Done())
	var running context.Context
	running, p.stop = context.WithCancel(context.Background())
	waitWhenFull(running, p.engine, logger)
	p.redis = kvserver.NewRedis(p.replica, o)
	p.http = &http.Server{
		Handler:           p.redis.Web(),
		ReadHeaderTimeout: 5 * time.Second,
		ReadTimeout:       30 * time.Second,
		WriteTimeout:      30 * time.Second,
		IdleTimeout:       2 * time.Minute,
		ConnState:         limit.ConnState,
		MaxHeaderBytes:    16 << 10,
		ErrorLog:          slog.NewLogLogger(logger.Handler(), slog.LevelWarn),
	}
	p.http.RegisterOnShutdown(o.Changes.Close) // or Shutdown would wait for watches
	p.done.Go(func() {
		if err := p.http.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			logger.Error("the HTTP server has stopped", "error", err)
		}
	})
	if redisListener != nil {
		p.done.Go(func() {
			if err := p.redis.Serve(redisListener); err != nil {
				logger.Error("the Redis server has stopped", "error", err)
			}
		})
	}
	return p, nil
}

// readyTimeout is how long a replica waits to catch up before it reports readiness anyway, because its peers may be
// started only after that report.
const readyTimeout = 30 * time.Second

// ready waits until the replica has caught up, and returns false after readyTimeout. This makes a rolling restart wait
// for each replica in turn.
func (p *process) ready(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	for ctx.Err() == nil {
		if p.replica.Barrier(ctx) == nil {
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
func (p *process) shutdown() error {
	ctx, cancel := context.WithTimeout(context.Background(), drainTime)
	defer cancel()
	for _, err := range []error{p.replica.Resign(ctx), p.http.Shutdown(ctx), p.redis.Shutdown(ctx)} {
		if err != nil && ctx.Err() == nil { // running out of time is not an error
			return errors.Join(err, p.kill())
		}
	}
	return p.kill()
}

// kill stops immediately, like a crash.
func (p *process) kill() error {
	p.stop()
	err := errors.Join(p.http.Close(), p.redis.Close())
	p.done.Wait()
	return errors.Join(err, p.replica.Close(), p.engine.Close())
}
