package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/version"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/embed"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/internal/verify/procs"
)

const replicas = 3

// store is a cluster, and one client of its leader. All callers share that client, as both projects recommend.
type store struct {
	name    string
	servers procs.Cluster
	put     request
	get     request
	close   func()
}

// A request is one call of a client.
type request func(ctx context.Context, key string) error

var value = strings.Repeat("0123456789abcdef", valueBytes/16)

func (s *store) stop() {
	s.close()
	_ = s.servers.Kill() // a server that has exited has failed a measurement
}

// address returns an unused address. Ports are not reused, and clients are given higher ones, so it stays unused.
func (l *lab) address() (string, error) {
	for end := l.port + 100; l.port < end; {
		address := net.JoinHostPort("127.0.0.1", strconv.Itoa(l.port))
		l.port++
		if listener, err := net.Listen("tcp", address); err == nil {
			return address, listener.Close()
		}
	}
	return "", fmt.Errorf("the 100 ports before %d cannot be used; choose others with -port", l.port)
}

// start starts the servers whose command lines configure sets, and returns them with the leader's client address.
func (l *lab) start(ctx context.Context, leads func(*procs.Replica, context.Context) bool,
	configure func(procs.Cluster)) (servers procs.Cluster, leader string, err error) {
	dir, err := os.MkdirTemp(l.dir, "")
	if err != nil {
		return nil, "", err
	}
	if servers, err = procs.NewCluster(dir, replicas, l.address); err != nil {
		return nil, "", err
	}
	configure(servers)

	at := -1
	if err = servers.Start(); err == nil {
		err = servers.Await(ctx, "a leader", func(ctx context.Context) bool {
			at = slices.IndexFunc(servers, func(r *procs.Replica) bool { return leads(r, ctx) })
			return at >= 0
		})
	}
	if err != nil {
		return nil, "", errors.Join(err, servers.Kill())
	}
	return servers, servers[at].HTTP, nil
}

// startKvd gives kvd the timeouts of etcd: a heartbeat every 100 ms, and an election after a second.
func (l *lab) startKvd(ctx context.Context) (*store, error) {
	servers, leader, err := l.start(ctx, (*procs.Replica).Leads, func(all procs.Cluster) {
		all.Found(l.kvd, "--engine=bbolt", "--heartbeat-ticks=10", "--election-ticks=100", "--log-level=warn")
	})
	if err != nil {
		return nil, err
	}
	c, err := client.New(client.Config{Addresses: []string{leader}})
	if err != nil {
		return nil, errors.Join(err, servers.Kill())
	}

	bytes := []byte(value)
	return &store{name: "`kvd`", servers: servers, close: c.Close,
		put: func(ctx context.Context, key string) error {
			_, err := c.Put(ctx, key, bytes)
			return err
		},
		get: func(ctx context.Context, key string) error {
			got, _, err := c.Get(ctx, key)
			if err == nil && string(got) != value {
				return errWrongValue
			}
			return err
		}}, nil
}

var errWrongValue = errors.New("a key does not have the value that was written")

func (l *lab) startEtcd(ctx context.Context) (*store, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	leads := func(r *procs.Replica, ctx context.Context) bool {
		text, err := r.Call(ctx, http.MethodGet, "/metrics", "")
		return err == nil && strings.Contains(text, "\netcd_server_is_leader 1")
	}
	servers, leader, err := l.start(ctx, leads, func(all procs.Cluster) {
		var members []string
		for _, r := range all {
			members = append(members, fmt.Sprintf("%d=http://%s", r.ID, r.Peers))
		}
		for _, r := range all {
			r.Args = []string{self, etcdCommand, strconv.Itoa(r.ID), r.Data, r.Peers, r.HTTP, strings.Join(members, ",")}
		}
	})
	if err != nil {
		return nil, err
	}
	c, err := clientv3.New(clientv3.Config{Endpoints: []string{leader}})
	if err != nil {
		return nil, errors.Join(err, servers.Kill())
	}

	return &store{name: "etcd " + version.Version, servers: servers, close: func() { _ = c.Close() },
		put: func(ctx context.Context, key string) error {
			_, err := c.Put(ctx, key, value)
			return err
		},
		get: func(ctx context.Context, key string) error {
			r, err := c.Get(ctx, key)
			if err == nil && (len(r.Kvs) != 1 || string(r.Kvs[0].Value) != value) {
				return errWrongValue
			}
			return err
		}}, nil
}

// etcdCommand is the first argument with which this program is a member of etcd.
const etcdCommand = "etcd-member"

// serveEtcd runs a member with etcd's defaults, except that it logs less, until its standard input is closed.
func serveEtcd(args []string) error {
	if len(args) != 5 {
		return errors.New("want a name, a directory, a peer address, a client address and the members")
	}
	peers := []url.URL{{Scheme: "http", Host: args[2]}}
	clients := []url.URL{{Scheme: "http", Host: args[3]}}
	config := embed.NewConfig()
	config.Name = args[0]
	config.Dir = args[1]
	config.ListenPeerUrls = peers
	config.AdvertisePeerUrls = peers
	config.ListenClientUrls = clients
	config.AdvertiseClientUrls = clients
	config.InitialCluster = args[4]
	config.LogLevel = "error"
	if _, err := embed.StartEtcd(config); err != nil {
		return err
	}

	_, err := io.Copy(io.Discard, os.Stdin)
	return err
}

// clockTick is the unit of the times in /proc.
const clockTick = 10 * time.Millisecond

// cpuTime returns the CPU time that the servers and this process, which is their client, have used.
func (s *store) cpuTime() (time.Duration, error) {
	pids := []int{os.Getpid()}
	for _, r := range s.servers {
		pids = append(pids, r.PID())
	}

	var sum time.Duration
	for _, pid := range pids {
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
		if err != nil {
			return 0, fmt.Errorf("a server has exited, or this is not Linux: %w", err)
		}
		sum += time.Duration(ticksOf(string(stat))) * clockTick
	}
	return sum, nil
}

// ticksOf returns the sum of the user time and the system time in the text of /proc/PID/stat, or zero.
func ticksOf(stat string) int {
	fields := strings.Fields(stat[strings.LastIndex(stat, ")")+1:]) // the program's name may hold anything
	if len(fields) < 13 {
		return 0
	}
	user, _ := strconv.Atoi(fields[11])
	system, _ := strconv.Atoi(fields[12])
	return user + system
}
