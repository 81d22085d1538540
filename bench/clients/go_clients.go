package main

import (
	"context"
	"runtime/debug"
	"time"

	"github.com/gomodule/redigo/redis"
	goredis "github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"
	"github.com/valkey-io/valkey-go"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/procs"
)

// goClients are written in Go.
func goClients() []client {
	return []client{
		{"go-redis", module("github.com/redis/go-redis/v9"), one(openGoRedis)},
		{"rueidis", module("github.com/redis/rueidis"), one(openRueidis)},
		{"valkey-go", module("github.com/valkey-io/valkey-go"), one(func(at *procs.Replica) (increment, func(), error) {
			c, err := valkey.NewClient(valkey.ClientOption{InitAddress: []string{at.Redis}, DisableCache: true})
			return func(ctx context.Context, key string) (int64, error) {
				return c.Do(ctx, c.B().Incr().Key(key).Build()).AsInt64()
			}, func() { c.Close() }, err
		})},
		{"redigo", module("github.com/gomodule/redigo"), one(func(at *procs.Replica) (increment, func(), error) {
			pool := &redis.Pool{MaxIdle: 1, DialContext: func(ctx context.Context) (redis.Conn, error) { return redis.DialContext(ctx, "tcp", at.Redis) }}
			return func(_ context.Context, key string) (int64, error) {
				c := pool.Get()
				defer c.Close()
				return redis.Int64(c.Do("INCR", key))
			}, func() { _ = pool.Close() }, nil
		})},
	}
}

type increment func(ctx context.Context, key string) (int64, error)

// opener connects a client to a replica, and also returns the function that closes it.
type opener func(at *procs.Replica) (increment, func(), error)

func openGoRedis(at *procs.Replica) (increment, func(), error) {
	c := goredis.NewClient(&goredis.Options{Addr: at.Redis}) // it speaks RESP3
	return func(ctx context.Context, key string) (int64, error) { return c.Incr(ctx, key).Result() }, func() { _ = c.Close() }, nil
}

func openRueidis(at *procs.Replica) (increment, func(), error) {
	c, err := rueidis.NewClient(rueidis.ClientOption{InitAddress: []string{at.Redis}, DisableCache: true})
	return func(ctx context.Context, key string) (int64, error) {
		return c.Do(ctx, c.B().Incr().Key(key).Build()).AsInt64()
	}, func() { c.Close() }, err
}

// errorPause is how long a caller waits after an error before the next increment.
const errorPause = 20 * time.Millisecond

// one increments sequentially until it is stopped.
func one(open opener) func(context.Context, *procs.Replica, string, <-chan struct{}, func(outcome)) error {
	return func(ctx context.Context, at *procs.Replica, key string, stop <-chan struct{}, tell func(outcome)) error {
		increment, closeIt, err := open(at)
		if err != nil {
			return err
		}
		defer closeIt()
		for {
			select {
			case <-stop:
				return nil
			default:
			}
			begin := time.Now()
			n, err := increment(ctx, key)
			o := outcome{number: n, took: time.Since(begin)}
			if err != nil {
				o.err = err.Error()
				time.Sleep(errorPause)
			}
			tell(o)
		}
	}
}

// module returns the version of a module that is built into this program.
func module(path string) func() string {
	return func() string {
		info, _ := debug.ReadBuildInfo()
		for _, m := range info.Deps {
			if m.Path == path {
				return m.Version[1:]
			}
		}
		return ""
	}
}
