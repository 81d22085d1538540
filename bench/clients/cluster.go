package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// cluster is three processes of kvd.
type cluster struct {
	dir      string
	program  string
	replicas [3]replica
}

type replica struct {
	process            *exec.Cmd
	peers, http, redis string // addresses
}

// settleTime is how long a cluster may take to reach a requested state.
const settleTime = 20 * time.Second

func startCluster(ctx context.Context) (c *cluster, err error) {
	c = &cluster{}
	if c.dir, err = os.MkdirTemp("", "clients"); err != nil {
		return nil, err
	}
	c.program = filepath.Join(c.dir, "kvd")
	build := exec.CommandContext(ctx, "go", "build", "-C", filepath.Join("..", ".."), "-o", c.program, "./cmd/kvd")
	if out, err := build.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("%w\n%s", err, out)
	}
	for i := range c.replicas {
		r := &c.replicas[i]
		for _, address := range []*string{&r.peers, &r.http, &r.redis} {
			l, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				return nil, err
			}
			defer l.Close()
			*address = l.Addr().String()
		}
	}
	return c, nil
}

// start starts a replica.
func (c *cluster) start(id int) error {
	args := []string{"start", "--id", strconv.Itoa(id), "--dir", filepath.Join(c.dir, strconv.Itoa(id)), "--listen-redis", c.replicas[id-1].redis, "--log-level", "error"}
	for i, r := range c.replicas {
		args = append(args, "--member", fmt.Sprintf("%d=%s,%s", i+1, r.peers, r.http))
	}
	p := exec.Command(c.program, args...)
	p.Stderr = os.Stderr
	c.replicas[id-1].process = p
	return p.Start()
}

// stop kills a replica.
func (c *cluster) stop(id int) error {
	p := c.replicas[id-1].process
	if p == nil {
		return nil
	}
	c.replicas[id-1].process = nil
	err := p.Process.Kill()
	_ = p.Wait() // The error only reports the kill.
	return err
}

// kill kills a replica, and starts it again at once.
func (c *cluster) kill(_ context.Context, id int) error { return errors.Join(c.stop(id), c.start(id)) }

// lead returns once all replicas are ready and this one is the leader. It starts those that are not running.
func (c *cluster) lead(ctx context.Context, id int) (err error) {
	for i, r := range c.replicas {
		if r.process == nil {
			err = errors.Join(err, c.start(i+1))
		}
	}
	for begin := time.Now(); err == nil && time.Since(begin) < settleTime; time.Sleep(20 * time.Millisecond) {
		ready := true
		for _, r := range c.replicas {
			_, e := c.ask(ctx, http.MethodGet, r.http, "/readyz")
			ready = ready && e == nil
		}
		if !ready {
			continue
		}
		if text, e := c.ask(ctx, http.MethodGet, c.replicas[id-1].http, "/v1/status"); e == nil && strings.Contains(text, `"role":"leader"`) {
			return nil
		}
		_, _ = c.ask(ctx, http.MethodPost, c.replicas[id-1].http, "/v1/leader?to="+strconv.Itoa(id))
	}
	return errors.Join(err, ctx.Err(), fmt.Errorf("replica %d does not lead", id))
}

// number returns the value of a key.
func (c *cluster) number(ctx context.Context, key string) (int64, error) {
	text, err := c.ask(ctx, http.MethodGet, c.replicas[2].http, "/v1/kv/"+key)
	if err != nil {
		return 0, err
	}
	return strconv.ParseInt(text, 10, 64)
}

func (c *cluster) ask(ctx context.Context, method, address, path string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	q, err := http.NewRequestWithContext(ctx, method, "http://"+address+path, nil)
	if err != nil {
		return "", err
	}
	r, err := http.DefaultClient.Do(q)
	if err != nil {
		return "", err
	}
	defer r.Body.Close()
	text, err := io.ReadAll(r.Body)
	if err == nil && r.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s %s: %s", method, path, text)
	}
	return string(text), err
}

func (c *cluster) close() (err error) {
	for i := range c.replicas {
		err = errors.Join(err, c.stop(i+1))
	}
	return errors.Join(err, os.RemoveAll(c.dir))
}
