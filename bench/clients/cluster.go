package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os/exec"
	"path/filepath"
	"strconv"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/loopback"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/procs"
)

// cluster is three processes of kvd.
type cluster struct {
	dir      string
	replicas procs.Cluster
}

// newCluster prepares the replicas in dir, and builds kvd if program is "". The first call of lead starts them.
func newCluster(ctx context.Context, dir, program string) (*cluster, error) {
	if program == "" {
		program = filepath.Join(dir, "kvd")
		if err := procs.Run(exec.CommandContext(ctx, "go", "build", "-C", "../..", "-o", program, "./cmd/kvd")); err != nil {
			return nil, err
		}
	}
	replicas, err := procs.NewCluster(dir, 3, loopback.Free)
	replicas.Found(program, "--log-level=error")
	return &cluster{dir, replicas}, err
}

// kill kills a replica, and starts it again at once.
func (c *cluster) kill(id int) error {
	return errors.Join(c.replicas[id-1].Kill(), c.replicas[id-1].Start())
}

// lead returns once all replicas are ready and this one is the leader. It starts those that are not running.
func (c *cluster) lead(ctx context.Context, id int) error {
	if err := c.replicas.Start(); err != nil {
		return err
	}
	r := c.replicas[id-1]
	return c.replicas.Await(ctx, fmt.Sprintf("replica %d to lead", id), func(ctx context.Context) bool {
		ready, leads := c.replicas.Ready(ctx), r.Leads(ctx)
		if ready && !leads {
			_, _ = r.Call(ctx, http.MethodPost, fmt.Sprint("/v1/leader?to=", id), "")
		}
		return ready && leads
	})
}

// number returns the value of a key.
func (c *cluster) number(ctx context.Context, key string) (int64, error) {
	text, err := c.replicas[2].Call(ctx, http.MethodGet, "/v1/kv/"+key, "")
	if err != nil {
		return 0, err
	}
	return strconv.ParseInt(text, 10, 64)
}
