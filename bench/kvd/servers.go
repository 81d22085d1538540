package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"
)

const (
	replicas = 3
	// settleTime is how long servers may take to start, or to elect a leader.
	settleTime = 20 * time.Second
)

// server is one process.
type server struct {
	process           *exec.Cmd
	peer, http, redis string // addresses
}

// cluster is a group of servers with their data.
type cluster struct {
	dir     string
	servers []server
	leads   func(context.Context, *server) bool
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

// start starts n servers, and waits for a leader. command returns the command line of one of them.
func (l *lab) start(ctx context.Context, n int, leads func(context.Context, *server) bool,
	command func(all []server, i int, dir string) []string) (_ *cluster, err error) {
	c := &cluster{servers: make([]server, n), leads: leads}
	if c.dir, err = os.MkdirTemp(l.dir, ""); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			c.stop()
		}
	}()
	for i := range c.servers {
		s := &c.servers[i]
		for _, address := range []*string{&s.peer, &s.http, &s.redis} {
			if *address, err = l.address(); err != nil {
				return nil, err
			}
		}
	}
	log, err := os.Create(filepath.Join(c.dir, "output"))
	if err != nil {
		return nil, err
	}
	defer log.Close()
	for i := range c.servers {
		dir := filepath.Join(c.dir, strconv.Itoa(i+1))
		args := command(c.servers, i, dir)
		p := exec.CommandContext(ctx, args[0], args[1:]...)
		p.Stdout, p.Stderr = log, log
		if err := errors.Join(os.Mkdir(dir, 0o700), p.Start()); err != nil {
			return nil, err
		}
		c.servers[i].process = p
	}
	if _, err := c.byRole(ctx); err != nil {
		text, _ := os.ReadFile(log.Name())
		return nil, fmt.Errorf("%w\n%s", err, text)
	}
	return c, nil
}

func (c *cluster) stop() {
	for _, s := range c.servers {
		if s.process != nil {
			_ = s.process.Process.Kill()
			_ = s.process.Wait() // the error only reports the kill
		}
	}
	_ = os.RemoveAll(c.dir) // the end of the run reports a failure
}

// byRole waits for a leader, and returns the servers with the leader first.
func (c *cluster) byRole(ctx context.Context) ([]server, error) {
	ctx, cancel := context.WithTimeout(ctx, settleTime)
	defer cancel()
	for ; ctx.Err() == nil; sleep(ctx, 20*time.Millisecond) {
		for i := range c.servers {
			if c.leads(ctx, &c.servers[i]) {
				return append(append([]server(nil), c.servers[i:]...), c.servers[:i]...), nil
			}
		}
	}
	return nil, fmt.Errorf("no server is ready to lead: %w", ctx.Err())
}

func (l *lab) startKvd(ctx context.Context) (*cluster, error) {
	leads := func(ctx context.Context, s *server) bool {
		var status struct{ Role string }
		text, err := call(ctx, http.MethodGet, s.http, "/v1/status", "")
		return err == nil && json.Unmarshal(text, &status) == nil && status.Role == "leader"
	}
	return l.start(ctx, replicas, leads, func(all []server, i int, dir string) []string {
		args := []string{l.kvd, "start", "--id", strconv.Itoa(i + 1), "--dir", dir, "--listen-redis", all[i].redis, "--log-level", "warn"}
		for j, s := range all {
			args = append(args, "--member", fmt.Sprintf("%d=%s,%s", j+1, s.peer, s.http))
		}
		return args
	})
}

func (l *lab) startEtcd(ctx context.Context) (*cluster, error) {
	leads := func(ctx context.Context, s *server) bool {
		var status struct {
			Header struct {
				Member string `json:"member_id"`
			}
			Leader string
		}
		text, err := call(ctx, http.MethodPost, s.http, "/v3/maintenance/status", "{}")
		return err == nil && json.Unmarshal(text, &status) == nil && status.Leader != "" && status.Leader == status.Header.Member
	}
	return l.start(ctx, replicas, leads, func(all []server, i int, dir string) []string {
		var members []string
		for j, s := range all {
			members = append(members, fmt.Sprintf("%d=http://%s", j+1, s.peer))
		}
		peer, client := "http://"+all[i].peer, "http://"+all[i].http
		return []string{l.etcd, "--name", strconv.Itoa(i + 1), "--data-dir", dir, "--logger", "zap", "--log-level", "error",
			"--initial-cluster", strings.Join(members, ","), "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer,
			"--listen-client-urls", client, "--advertise-client-urls", client}
	})
}

func (l *lab) startRedis(ctx context.Context) (*cluster, error) {
	listens := func(ctx context.Context, s *server) bool {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", s.redis)
		return err == nil && conn.Close() == nil
	}
	return l.start(ctx, 1, listens, func(all []server, _ int, dir string) []string {
		host, port, _ := net.SplitHostPort(all[0].redis)
		return []string{"redis-server", "--bind", host, "--port", port, "--dir", dir, "--save", "", "--appendonly", "yes",
			"--appendfsync", "always"}
	})
}

// call sends an HTTP request, and returns the body of a successful response.
func call(ctx context.Context, method, address, path, body string) ([]byte, error) {
	q, err := http.NewRequestWithContext(ctx, method, "http://"+address+path, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	r, err := http.DefaultClient.Do(q)
	if err != nil {
		return nil, err
	}
	defer r.Body.Close()
	text, err := io.ReadAll(r.Body)
	if err == nil && r.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s %s: %s", method, path, text)
	}
	return text, err
}

var versionNumber = regexp.MustCompile(`\d+\.\d+\.\d+`)

func versionOf(program string) string {
	text, _ := exec.Command(program, "--version").Output() // it has been started before
	return string(versionNumber.Find(text))
}

// clockTick is the unit of the times in /proc.
const clockTick = 10 * time.Millisecond

// usage returns the CPU time of all servers together, and the largest current and peak resident memory of any of them.
func (c *cluster) usage() (cpu time.Duration, resident, peak float64, err error) {
	for _, s := range c.servers {
		dir := fmt.Sprintf("/proc/%d/", s.process.Process.Pid)
		stat, err1 := os.ReadFile(dir + "stat")
		status, err2 := os.ReadFile(dir + "status")
		times := numbersAfter(string(stat), ") ", 11, 2)
		now, most := numbersAfter(string(status), "VmRSS:", 0, 1), numbersAfter(string(status), "VmHWM:", 0, 1)
		if now == 0 {
			return 0, 0, 0, errors.Join(errors.New("a server has exited, or this is not Linux"), err1, err2)
		}
		cpu, resident, peak = cpu+time.Duration(times)*clockTick, max(resident, 1024*now), max(peak, 1024*most)
	}
	return cpu, resident, peak, nil
}

// numbersAfter returns the sum of n fields that begin skip fields after the last label in text, or zero.
func numbersAfter(text, label string, skip, n int) (sum float64) {
	at := strings.LastIndex(text, label)
	if at < 0 {
		return 0
	}
	if fields := strings.Fields(text[at+len(label):]); len(fields) >= skip+n {
		for _, field := range fields[skip : skip+n] {
			number, _ := strconv.ParseFloat(field, 64)
			sum += number
		}
	}
	return sum
}
