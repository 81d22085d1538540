package daemon

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/cli"
	"github.com/seaworthy-raft/seaworthy/internal/host/logqueue"
	"github.com/seaworthy-raft/seaworthy/internal/host/system/ctxtime"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/connlimit"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/origin"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/secrets"
	"github.com/seaworthy-raft/seaworthy/server"
)

const devReplicas = 3

// Dev has what Program.Examples needs to know about a cluster that dev has started.
type Dev struct {
	First, Second, Follower string // HTTP addresses
	RedisPort               int
	Kvctl                   string // the command that runs kvctl
}

// devCluster runs three replicas in one process. Each can be killed and restarted.
type devCluster struct {
	program  *Program
	app      App
	dir      string
	port     int // the control port; the HTTP, peer and Redis ports follow
	founding []core.Member
	log      *logqueue.Queue // of standard error

	mu      sync.Mutex
	running map[core.ReplicaID]*Process
}

func (p *Program) dev(log *logqueue.Queue) *cobra.Command {
	d := &devCluster{program: p, log: log, running: map[core.ReplicaID]*Process{}}
	cmd := &cobra.Command{
		Use:   "dev",
		Short: "Run three replicas in one process, for development",
		Long: `dev runs a cluster of three replicas on this machine, and prints some commands to try.
The replicas keep their data in --dir, so it survives a restart.`,
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if d.port < 1 || d.port > 65535-3*devReplicas {
				return cli.Usage(fmt.Errorf("--port %d: want a port from 1 to %d", d.port, 65535-3*devReplicas))
			}
			if err := cli.RefuseDash("--dir", d.dir); err != nil {
				return err
			}
			if err := d.app.Check(); err != nil {
				return cli.Usage(err)
			}
			return d.run(cmd.Context(), cmd.OutOrStdout())
		},
	}
	cmd.Flags().StringVar(&d.dir, "dir", p.Name+"-dev", "data `directory`")
	cmd.Flags().IntVar(&d.port, "port", 8000,
		"first of ten `ports`: one to kill and start replicas, then three each for HTTP, peers and Redis")
	d.app = p.Flags(cmd.Flags())
	readDecimal(cmd.Flags())
	return cmd
}

func (d *devCluster) at(offset int) string {
	return net.JoinHostPort("127.0.0.1", strconv.Itoa(d.port+offset))
}

func (d *devCluster) run(ctx context.Context, out io.Writer) error {
	control, err := net.Listen("tcp", d.at(0))
	if err != nil {
		return err
	}
	defer control.Close()
	for i := 1; i <= devReplicas; i++ {
		d.founding = append(d.founding, core.Member{ID: core.ReplicaID(i),
			Address: d.at(devReplicas+i) + " " + d.at(i)})
	}
	defer func() {
		for _, p := range d.running {
			_ = p.Kill() // no leadership transfer: all replicas stop
		}
	}()
	for _, m := range d.founding {
		if err := d.start(m.ID); err != nil {
			return err
		}
	}
	leader, err := d.leader(ctx)
	if err != nil {
		return err
	}
	first, afterKill := d.program.Examples(Dev{First: d.at(1), Second: d.at(2), Follower: d.at(int(leader)%devReplicas + 1),
		RedisPort: d.port + 2*devReplicas + 1, Kvctl: cli.Program("kvctl")})
	fmt.Fprintf(out, `Three replicas are running in %s; replica %d leads. In another terminal:

%s

  curl -X POST http://%s/kill/leader           # simulate a crash
%s
  curl -X POST http://%[4]s/start/%[2]d                # it restarts and catches up

Ctrl-C stops all of them.
`, d.dir, leader, first, d.at(0), afterKill)
	s := &http.Server{Handler: d.control(), ReadHeaderTimeout: time.Second}
	go func() { _ = s.Serve(control) }()
	<-ctx.Done()
	return s.Close()
}

func (d *devCluster) start(id core.ReplicaID) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.running[id] != nil {
		return fmt.Errorf("replica %d is already running", id)
	}
	if id == 0 || id > devReplicas {
		return fmt.Errorf("there is no replica %d", id)
	}
	c := server.Config{ID: id, Cluster: clusterID("dev"), Dir: filepath.Join(d.dir, fmt.Sprint(id)),
		Founding: d.founding}
	setup := &Setup{Peers: d.at(devReplicas + int(id)), Clients: d.at(int(id)), Redis: d.at(2*devReplicas + int(id)),
		Secrets: new(secrets.Store), Profile: true, ClientsMax: connlimit.Max() / devReplicas, Logger: quiet(d.log)}
	p, err := launch(c, setup, d.app, devReplicas)
	if err == nil {
		d.running[id] = p
	}
	return err
}

func (d *devCluster) kill(id core.ReplicaID) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	p := d.running[id]
	if p == nil {
		return fmt.Errorf("replica %d is not running", id)
	}
	delete(d.running, id)
	return p.Kill()
}

// leader waits for a leader, and returns its ID.
func (d *devCluster) leader(ctx context.Context) (core.ReplicaID, error) {
	for {
		d.mu.Lock()
		for id, p := range d.running {
			if s, err := p.Replica.Status(ctx); err == nil && s.Role == core.RoleLeader {
				d.mu.Unlock()
				return id, nil
			}
		}
		d.mu.Unlock()
		if !ctxtime.Sleep(ctx, 10*time.Millisecond) {
			return 0, errors.New("stopped before there was a leader")
		}
	}
}

// control returns the HTTP handler that kills and restarts replicas.
func (d *devCluster) control() http.Handler {
	mux := http.NewServeMux()
	handle := func(path, done string, f func(core.ReplicaID) error) {
		mux.HandleFunc("POST "+path, func(w http.ResponseWriter, q *http.Request) {
			n, err := strconv.ParseUint(q.PathValue("id"), 10, 64)
			id := core.ReplicaID(n)
			if q.PathValue("id") == "leader" {
				ctx, cancel := context.WithTimeout(q.Context(), drainTime)
				defer cancel()
				id, err = d.leader(ctx)
			}
			if err == nil {
				err = f(id)
			}
			if err != nil {
				http.Error(w, err.Error(), http.StatusConflict)
				return
			}
			fmt.Fprintf(w, "replica %d %s\n", id, done)
		})
	}
	handle("/kill/{id}", "was killed", d.kill)
	handle("/start/{id}", "runs again", d.start)
	return http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
		origin.SetHeaders(w.Header())
		if err := origin.CheckOpen(q, nil); err != nil {
			http.Error(w, err.Error(), http.StatusForbidden)
			return
		}
		mux.ServeHTTP(w, q)
	})
}
