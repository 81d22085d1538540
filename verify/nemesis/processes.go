package nemesis

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/loopback"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/procs"
)

// Cluster is a cluster of kvd processes, with their data under one directory. Methods identify a replica by its place,
// from 0.
type Cluster struct {
	// Links carries the traffic between the replicas.
	Links *Links

	program string // kvd
	flags   []string
	members []string // the --member flag of each replica
	dir     string

	separateSnapshots bool // see Options

	mu       sync.Mutex // guards the child of each replica
	replicas []*process
}

// process is one replica.
type process struct {
	peers   string // the address behind its proxy
	clients string // HTTP address
	redis   string // Redis address
	child   procs.Process
}

// NewCluster prepares a cluster of n replicas without starting them. Each runs the kvd binary program with the given
// flags, in which "DIR" stands for the replica's own output directory.
func NewCluster(program, dir string, n int, flags ...string) (*Cluster, error) {
	c := &Cluster{Links: NewLinks(n), program: program, flags: flags, dir: dir}
	for i := range n {
		clients, err1 := loopback.Free()
		redis, err2 := loopback.Free()
		peers, err3 := loopback.Free()
		proxy, err4 := c.Links.Listen(i, peers)
		if err := errors.Join(err1, err2, err3, err4); err != nil {
			c.Links.Close()
			return nil, err
		}
		c.replicas = append(c.replicas, &process{peers: peers, clients: clients, redis: redis})
		c.members = append(c.members, fmt.Sprintf("--member=%d=%s,%s", c.ID(i), proxy, clients))
	}
	return c, nil
}

// Addresses returns the HTTP addresses of the replicas, by place.
func (c *Cluster) Addresses() (all []string) {
	for _, p := range c.replicas {
		all = append(all, p.clients)
	}
	return all
}

// RedisAddresses returns the Redis addresses of the replicas, by place.
func (c *Cluster) RedisAddresses() (all []string) {
	for _, p := range c.replicas {
		all = append(all, p.redis)
	}
	return all
}

// ID returns the ID of the replica at place i.
func (c *Cluster) ID(i int) core.ReplicaID { return core.ReplicaID(i + 1) }

// disk returns the directory that holds the data directory of the replica at place i.
func disk(dir string, i int) string { return filepath.Join(dir, fmt.Sprintf("disk-%d", i+1)) }

// outputDir returns the directory of a replica's log output. It is also the DIR of its flags.
func outputDir(dir string, id core.ReplicaID) string {
	return filepath.Join(dir, fmt.Sprintf("replica-%d", id))
}

// snapshotsSuffix turns the name of a data directory into that of its separate snapshot directory.
const snapshotsSuffix = "-snapshots"

// Start starts the replica at place i, unless it is running. Its output is appended to the file "log" in its output
// directory.
func (c *Cluster) Start(i int) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.replicas[i]
	dir, data := outputDir(c.dir, c.ID(i)), filepath.Join(disk(c.dir, i), fmt.Sprint(c.ID(i)))
	if err := errors.Join(os.MkdirAll(dir, 0o700), os.MkdirAll(filepath.Dir(data), 0o700)); err != nil {
		return err
	}
	args := append([]string{c.program, "start", fmt.Sprintf("--id=%d", c.ID(i)), "--dir=" + data,
		"--listen-peers=" + p.peers, "--listen-redis=" + p.redis}, c.members...)
	if c.separateSnapshots {
		args = append(args, "--snapshot-dir="+data+snapshotsSuffix)
	}
	for _, f := range c.flags {
		args = append(args, strings.ReplaceAll(f, "DIR", dir))
	}
	p.child.Args, p.child.Log = args, filepath.Join(dir, "log")
	return p.child.Start()
}

// Kill kills the replica at place i with SIGKILL, if it was started. It returns an error if the process turns out to
// have exited already.
func (c *Cluster) Kill(i int) error { return c.with(i, (*procs.Process).Kill) }

// with calls f with the process at place i, under the lock.
func (c *Cluster) with(i int, f func(*procs.Process) error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return f(&c.replicas[i].child)
}

// pid returns the process ID of the replica at place i, or zero unless it runs.
func (c *Cluster) pid(i int) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.replicas[i].child.PID()
}

// Ready waits until the replica at place i has applied every write that was acknowledged before the call.
func (c *Cluster) Ready(ctx context.Context, i int) error {
	single, err := client.New(client.Config{Addresses: c.Addresses()[i : i+1]})
	if err != nil {
		return err
	}
	if _, err := single.Call(ctx, http.MethodGet, "/readyz", nil); err != nil {
		return fmt.Errorf("replica %d does not catch up: %w", c.ID(i), err)
	}
	return nil
}

// AllReady calls Ready for every replica.
func (c *Cluster) AllReady(ctx context.Context) (all error) {
	for i := range c.replicas {
		all = errors.Join(all, c.Ready(ctx, i))
	}
	return all
}

// Leader returns the place of the leader, or -1 if it is unknown.
func (c *Cluster) Leader(ctx context.Context, cl *client.Client) int {
	id, err := cl.Leader(ctx)
	if err != nil {
		return -1
	}
	for i := range c.replicas {
		if c.ID(i) == core.ReplicaID(id) {
			return i
		}
	}
	return -1
}

// Close kills all replicas, and closes Links.
func (c *Cluster) Close() error {
	var all error
	for i := range c.replicas {
		all = errors.Join(all, c.Kill(i))
	}
	c.Links.Close()
	return all
}
