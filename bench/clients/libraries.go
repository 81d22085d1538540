package main

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/loopback"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/procs"
)

//go:embed lock.py
var pythonLock string

// library is a third-party library with a check of its purpose. check runs against the Redis server at address.
type library struct {
	name, purpose string
	version       string
	check         func(ctx context.Context, address string) error
}

// errLibraries means that a library that should work has failed.
var errLibraries = errors.New("a library has failed")

// unsupported names the libraries that need other types than strings.
var unsupported = map[string]string{"redis-semaphore Semaphore": "it needs sorted sets"}

// compareLibraries checks each library against a real redis-server, and against the leader and a follower of c.
func compareLibraries(ctx context.Context, c *cluster, only string) (string, error) {
	reference, err := startRedis(ctx, c.dir)
	defer reference.Kill()
	if err != nil {
		return "", err
	}
	banner, _ := exec.CommandContext(ctx, "redis-server", "--version").Output() // it has been started before
	real, version := reference[0].Redis, regexp.MustCompile(`\d+(\.\d+)+`).Find(banner)
	npm, err := installOthers(ctx)
	if err != nil {
		return "", err
	}
	defer npm.remove()
	python, err := pythonLibrary(ctx)
	if err != nil {
		return "", err
	}
	if err := c.lead(ctx, 1); err != nil {
		return "", err
	}
	var table strings.Builder
	fmt.Fprintf(&table, "| library | purpose | redis-server %s | kvd, leader | kvd, follower |\n|---|---|---|---|---|\n", version)
	for _, l := range append(append(goLibraries(), python), npm.libraries()...) {
		if only != "" && !strings.Contains(l.name, only) {
			continue
		}
		line := fmt.Sprintf("| %s %s | %s |", l.name, l.version, l.purpose)
		for _, address := range []string{real, c.replicas[0].Redis, c.replicas[1].Redis} {
			switch failure := l.checkOnEmptyStore(ctx, address); {
			case failure == nil:
				line += " works |"
			case address != real && unsupported[l.name] != "":
				line += " **fails**: " + unsupported[l.name] + " |"
			default:
				line += " **fails** |"
				err = errors.Join(err, fmt.Errorf("%w: %s at %s: %w", errLibraries, l.name, address, failure))
			}
		}
		fmt.Println(line)
		fmt.Fprintln(&table, line)
	}
	return table.String(), err
}

func (l *library) checkOnEmptyStore(ctx context.Context, address string) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	client := redis.NewClient(&redis.Options{Addr: address})
	defer client.Close()
	if err := errors.Join(client.FlushAll(ctx).Err(), client.ScriptFlush(ctx).Err()); err != nil {
		return err
	}
	return l.check(ctx, address)
}

// startRedis starts a redis-server without persistence. The caller kills it, also after an error.
func startRedis(ctx context.Context, dir string) (procs.Cluster, error) {
	c, err := procs.NewCluster(dir, 1, loopback.Free)
	if err != nil {
		return nil, err
	}
	c[0].Log = filepath.Join(dir, "redis.log")
	c[0].AsRedisServer()
	if err := c.Start(); err != nil {
		return nil, err
	}
	return c, c.Await(ctx, "redis-server", c[0].AcceptsRedis)
}

func pythonLibrary(ctx context.Context) (library, error) {
	for _, python := range []string{"python3", "/usr/bin/python3"} {
		version, err := exec.CommandContext(ctx, python, "-c", "import redis; print(redis.__version__)").Output()
		if err == nil {
			return library{"redis-py Lock", "lock", strings.TrimSpace(string(version)), func(ctx context.Context, address string) error {
				return procs.Run(exec.CommandContext(ctx, python, "-c", pythonLock, address))
			}}, nil
		}
	}
	return library{}, errors.New("redis-py is missing: install python3-redis")
}

func (n npmClients) libraries() (all []library) {
	for _, l := range [][2]string{{"redlock", "lock"}, {"redis-semaphore Mutex", "lock"}, {"rate-limiter-flexible", "rate limit"},
		{"rate-limit-redis", "rate limit"}, {"keyv", "cache"}, {"cache-manager", "cache"}, {"connect-redis", "sessions"},
		{"redis-semaphore Semaphore", "semaphore"}} {
		module, _, _ := strings.Cut(l[0], " ")
		all = append(all, library{l[0], l[1], n.version(module)(), func(ctx context.Context, address string) error {
			p := exec.CommandContext(ctx, "node", "libraries.mjs", l[0], address)
			p.Dir = n.dir
			return procs.Run(p)
		}})
	}
	return all
}
