package main

import (
	"bytes"
	"context"
	"crypto/tls"
	"net"
	"time"

	goredis "github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/procs"
)

// The numbers of increments in a pipeline. A replica executes a long one in several batches.
const (
	shortPipeline = 20
	longPipeline  = 300
)

// pipeliningClients send a GET and then several increments in each pipeline.
func pipeliningClients() []client {
	goRedis := module("github.com/redis/go-redis/v9")
	return []client{
		{"go-redis", goRedis, inPipelines(goRedisPipelines(shortPipeline, nil))},
		{"long pipelines, go-redis", goRedis, inPipelines(goRedisPipelines(longPipeline, nil))},
		{"slow link, go-redis", goRedis, inPipelines(goRedisPipelines(shortPipeline, dialSlowly))},
		{"slow link, rueidis", module("github.com/redis/rueidis"), inPipelines(rueidisPipelines)},
	}
}

// pipeline sends one pipeline, and returns the outcomes of its increments.
type pipeline func(ctx context.Context, key string) []outcome

// inPipelines sends one pipeline after the other until it is stopped.
func inPipelines(open func(at *procs.Replica) (pipeline, func(), error)) func(context.Context, *procs.Replica, string, <-chan struct{}, func(outcome)) error {
	return func(ctx context.Context, at *procs.Replica, key string, stop <-chan struct{}, tell func(outcome)) error {
		send, closeIt, err := open(at)
		if err != nil {
			return err
		}
		defer closeIt()

		for {
			for _, o := range send(ctx, key) {
				tell(o)
			}
			select {
			case <-stop:
				return nil
			case <-time.After(errorPause):
			}
		}
	}
}

func outcomeOf(number int64, err error) outcome {
	if err != nil {
		return outcome{err: err.Error()}
	}
	return outcome{number: number}
}

// goRedisPipelines uses the default dialer if dial is nil.
func goRedisPipelines(size int, dial func(ctx context.Context, network, address string) (net.Conn, error)) func(*procs.Replica) (pipeline, func(), error) {
	return func(at *procs.Replica) (pipeline, func(), error) {
		c := goredis.NewClient(&goredis.Options{Addr: at.Redis, Dialer: dial})
		send := func(ctx context.Context, key string) (all []outcome) {
			p := c.Pipeline()
			p.Get(ctx, key)
			var increments []*goredis.IntCmd
			for range size {
				increments = append(increments, p.Incr(ctx, key))
			}

			_, _ = p.Exec(ctx) // each command has its own error
			for _, increment := range increments {
				all = append(all, outcomeOf(increment.Result()))
			}
			return all
		}
		return send, func() { _ = c.Close() }, nil
	}
}

func rueidisPipelines(at *procs.Replica) (pipeline, func(), error) {
	c, err := rueidis.NewClient(rueidis.ClientOption{InitAddress: []string{at.Redis}, DisableCache: true,
		DialCtxFn: func(ctx context.Context, address string, _ *net.Dialer, _ *tls.Config) (net.Conn, error) {
			return dialSlowly(ctx, "tcp", address)
		}})
	send := func(ctx context.Context, key string) (all []outcome) {
		commands := rueidis.Commands{c.B().Get().Key(key).Build()}
		for range shortPipeline {
			commands = append(commands, c.B().Incr().Key(key).Build())
		}

		for _, result := range c.DoMulti(ctx, commands...)[1:] {
			all = append(all, outcomeOf(result.AsInt64()))
		}
		return all
	}
	return send, func() { c.Close() }, err
}

// commandGap is the time between two commands on a slow link.
const commandGap = 5 * time.Millisecond

// slowConn sends each command separately. That is the worst case, because every part looks like a whole pipeline.
type slowConn struct{ net.Conn }

func dialSlowly(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return slowConn{conn}, nil
}

func (c slowConn) Write(b []byte) (sent int, err error) {
	for sent < len(b) && err == nil {
		end := len(b)
		if next := bytes.IndexByte(b[sent+1:], '*'); next >= 0 { // no argument has that byte
			end = sent + 1 + next
		}

		var n int
		n, err = c.Conn.Write(b[sent:end])
		sent += n
		time.Sleep(commandGap)
	}
	return sent, err
}
