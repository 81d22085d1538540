package procs

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// Replica is a process with a data directory and addresses.
type Replica struct {
	Process
	ID                 int
	Data               string
	Peers, HTTP, Redis string
}

// Member returns the flag that makes the replica known to others.
func (r *Replica) Member() string { return fmt.Sprintf("--member=%d=%s,%s", r.ID, r.Peers, r.HTTP) }

// Call sends an HTTP request, and returns the body of a successful response.
func (r *Replica) Call(ctx context.Context, method, path, body string) (string, error) {
	q, err := http.NewRequestWithContext(ctx, method, "http://"+r.HTTP+path, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	response, err := http.DefaultClient.Do(q)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s %s: %s", method, path, text)
	}
	return string(text), err
}

// Leads reports whether a replica of kvd or of a service says that it is the leader.
func (r *Replica) Leads(ctx context.Context) bool {
	status, err := r.Call(ctx, http.MethodGet, "/v1/status", "")
	return err == nil && strings.Contains(status, `"role":"leader"`)
}

// AsRedisServer sets the command line of a real Redis server that takes no snapshots.
func (r *Replica) AsRedisServer(flags ...string) {
	host, port, _ := net.SplitHostPort(r.Redis)
	r.Args = append([]string{"redis-server", "--bind", host, "--port", port, "--dir", filepath.Dir(r.Data), "--save", ""}, flags...)
}

// AcceptsRedis reports whether the replica accepts connections at its Redis address.
func (r *Replica) AcceptsRedis(ctx context.Context) bool {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", r.Redis)
	return err == nil && conn.Close() == nil
}

// Cluster holds replicas in the order of their IDs, which begin at 1.
type Cluster []*Replica

// NewCluster returns n replicas with their data and logs in dir, and addresses from free, such as loopback.Free. They
// have no command lines yet.
func NewCluster(dir string, n int, free func() (string, error)) (c Cluster, err error) {
	for id := 1; id <= n; id++ {
		r := &Replica{ID: id, Data: filepath.Join(dir, fmt.Sprint(id))}
		r.Log = r.Data + ".log"
		for _, address := range []*string{&r.Peers, &r.HTTP, &r.Redis} {
			*address, err = free()
			if err != nil {
				return nil, err
			}
		}
		c = append(c, r)
	}
	return c, nil
}

// Found sets command lines with which the replicas found a cluster of kvd or of a service.
func (c Cluster) Found(program string, flags ...string) {
	var members []string
	for _, r := range c {
		members = append(members, r.Member())
	}
	for _, r := range c {
		own := []string{program, "start", fmt.Sprint("--id=", r.ID), "--dir=" + r.Data, "--listen-redis=" + r.Redis}
		r.Args = slices.Concat(own, members, flags)
	}
}

// Start starts the replicas that do not run.
func (c Cluster) Start() (err error) {
	for _, r := range c {
		err = errors.Join(err, r.Start())
	}
	return err
}

// Kill kills all replicas.
func (c Cluster) Kill() (err error) {
	for _, r := range c {
		err = errors.Join(err, r.Kill())
	}
	return err
}

// Ready reports whether all replicas of kvd or of a service can serve requests.
func (c Cluster) Ready(ctx context.Context) bool {
	return !slices.ContainsFunc(c, func(r *Replica) bool {
		_, err := r.Call(ctx, http.MethodGet, "/readyz", "")
		return err != nil
	})
}

// SettleTime is how long a cluster may take to start, or to elect a leader.
const SettleTime = 30 * time.Second

// Await polls until done returns true. It fails, with the replicas' output, after SettleTime or when ctx is done.
func (c Cluster) Await(ctx context.Context, what string, done func(context.Context) bool) error {
	ctx, cancel := context.WithTimeout(ctx, SettleTime)
	defer cancel()
	for ; !done(ctx); time.Sleep(20 * time.Millisecond) {
		if ctx.Err() != nil {
			return fmt.Errorf("waiting for %s: %w\n%s", what, ctx.Err(), c.Output())
		}
	}
	return nil
}

// Output returns the end of each replica's output.
func (c Cluster) Output() (all string) {
	for _, r := range c {
		text := r.Output()
		all += fmt.Sprintf("replica %d:\n%s", r.ID, text[max(0, len(text)-4000):])
	}
	return all
}
