package nemesis

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/kvapi"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/loopback"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/procs"
)

// Cluster is a cluster of kvd processes, with their data under one directory. Methods identify a replica by its place,
// from 0. A replica that replaces another takes over its place.
type Cluster struct {
	// Links carries the traffic between the replicas.
	Links *Links

	flags []string
	dir   string
	last  core.ReplicaID // the highest ID assigned so far

	separateSnapshots bool // see Options

	credentials *credentials      // nil without TLS
	transport   http.RoundTripper // for single requests

	mu       sync.Mutex
	program  string // kvd
	replicas []*process
}

// process is one replica.
type process struct {
	id      core.ReplicaID
	listen  string   // flag: the address behind its proxy
	members []string // flags: the members at its first start
	clients string   // HTTP address
	redis   string   // Redis address
	program string   // another build than the cluster's, or ""
	child   procs.Process
}

// NewCluster prepares a cluster of n replicas without starting them. Each runs the kvd binary program with the given
// flags, in which "DIR" stands for the replica's own output directory.
func NewCluster(program, dir string, n int, flags ...string) (*Cluster, error) {
	c := &Cluster{Links: NewLinks(n), program: program, flags: flags, dir: dir, transport: http.DefaultTransport}
	var members []string
	for i := range n {
		clients, err1 := loopback.Free()
		redis, err2 := loopback.Free()
		p, member, err3 := c.newProcess(i, clients, redis)
		if err := errors.Join(err1, err2, err3); err != nil {
			c.Links.Close()
			return nil, err
		}
		c.replicas = append(c.replicas, p)
		members = append(members, member)
	}
	for _, p := range c.replicas {
		p.members = members
	}
	return c, nil
}

// newProcess returns a replica with a new ID for place i, and its --member flag.
func (c *Cluster) newProcess(i int, clients, redis string) (p *process, member string, err error) {
	peers, err1 := loopback.Free()
	address, err2 := c.Links.Listen(i, peers)
	if err := errors.Join(err1, err2); err != nil {
		return nil, "", err
	}
	c.last++
	c.Links.Place(c.last, i)
	return &process{id: c.last, listen: "--listen-peers=" + peers, clients: clients, redis: redis},
		fmt.Sprintf("--member=%d=%s,%s", c.last, address, clients), nil
}

// Addresses returns the HTTP addresses of the replicas, by place.
func (c *Cluster) Addresses() (all []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, p := range c.replicas {
		all = append(all, p.clients)
	}
	return all
}

// RedisAddresses returns the Redis addresses of the replicas, by place.
func (c *Cluster) RedisAddresses() (all []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, p := range c.replicas {
		all = append(all, p.redis)
	}
	return all
}

// ID returns the ID of the replica at place i.
func (c *Cluster) ID(i int) core.ReplicaID {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.replicas[i].id
}

// disk returns the directory that holds the data directories of all replicas at place i.
func disk(dir string, i int) string { return filepath.Join(dir, fmt.Sprintf("disk-%d", i+1)) }

// outputDir returns the directory of a replica's log output. It is also the DIR of its flags.
func outputDir(dir string, id core.ReplicaID) string {
	return filepath.Join(dir, fmt.Sprintf("replica-%d", id))
}

func (p *process) data(dir string, i int) string {
	return filepath.Join(disk(dir, i), fmt.Sprint(p.id))
}

// snapshotsSuffix turns the name of a data directory into that of its separate snapshot directory.
const snapshotsSuffix = "-snapshots"

// removeData removes a data directory with its snapshots.
func removeData(data string) error {
	return errors.Join(os.RemoveAll(data), os.RemoveAll(data+snapshotsSuffix))
}

// Start starts the replica at place i, unless it is running. Its output is appended to the file "log" in its output
// directory.
func (c *Cluster) Start(i int) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.replicas[i]
	dir, data := outputDir(c.dir, p.id), p.data(c.dir, i)
	if err := errors.Join(os.MkdirAll(dir, 0o700), os.MkdirAll(filepath.Dir(data), 0o700)); err != nil {
		return err
	}
	args := append([]string{cmp.Or(p.program, c.program), "start", fmt.Sprintf("--id=%d", p.id), "--dir=" + data, p.listen,
		"--listen-redis=" + p.redis}, p.members...)
	args = append(args, c.credentials.flags(i)...)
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

// Replace removes the replica at place i from the cluster, starts a new one in its place, and waits until that is a
// voter.
func (c *Cluster) Replace(ctx context.Context, i int) error {
	old, others := c.ID(i), c.Addresses()
	others = append(others[:i], others[i+1:]...)
	cl, err := c.credentials.client(client.Config{Addresses: others})
	if err != nil {
		return err
	}
	if _, err := cl.Call(ctx, http.MethodDelete, fmt.Sprintf("/v1/members/%d", old), nil); err != nil {
		return err
	}
	_ = c.Kill(i) // a removed replica may have exited already
	return c.join(ctx, i)
}

// renew puts a replica with a new id at place i, whose process has ended, and deletes the data of the old one.
func (c *Cluster) renew(i int) (p *process, member string, err error) {
	if p, member, err = c.newProcess(i, c.Addresses()[i], c.RedisAddresses()[i]); err != nil {
		return nil, "", err
	}
	c.mu.Lock()
	gone := c.replicas[i].data(c.dir, i)
	c.replicas[i] = p
	c.mu.Unlock()
	return p, member, removeData(gone)
}

// join starts a new replica at place i, and waits until it is a voter.
func (c *Cluster) join(ctx context.Context, i int) error {
	others := slices.Delete(c.Addresses(), i, i+1)
	cl, err1 := c.credentials.client(client.Config{Addresses: others})
	p, member, err2 := c.renew(i)
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	defer cl.Close()
	p.members = []string{member, "--join=" + strings.Join(others, ",")}
	if err := c.Start(i); err != nil {
		return err
	}
	return untilVoter(ctx, cl, p.id)
}

// untilVoter waits until a member has been promoted to a voter.
func untilVoter(ctx context.Context, cl *client.Client, id core.ReplicaID) error {
	for {
		body, err := cl.Call(ctx, http.MethodGet, "/v1/members", nil)
		var all kvapi.Members
		if err == nil {
			err = json.Unmarshal(body, &all)
		}
		if err != nil {
			return err
		}
		for _, m := range all.Members {
			if m.ID == id && m.Kind == "voter" {
				return nil
			}
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// Ready waits until the replica at place i has applied every write that was acknowledged before the call.
func (c *Cluster) Ready(ctx context.Context, i int) error {
	single, err := c.credentials.client(client.Config{Addresses: c.Addresses()[i : i+1]})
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
