package realdisk

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

// subject is a way to run the programs. All processes of a subject share one disk.
type subject struct {
	name     string
	replicas int
	engine   string // of kvd; empty for the other programs
	// snapshotBytes is that of kvd. Zero means 4 MiB.
	snapshotBytes int
}

var subjects = []subject{
	{name: "sole-btree", replicas: 1, engine: "btree"},
	{name: "sole-bbolt", replicas: 1, engine: "bbolt"},
	{name: "multiraft", replicas: 1},
	{name: "three-bbolt", replicas: 3, engine: "bbolt"},
}

// boltnode has no defense against corruption, so it takes part only in TestFullPool.
var boltnode = subject{name: "boltnode", replicas: 1}

// slowdown is the factor for all timeouts. An emulated processor is that much slower, or more on a busy host.
func slowdown() time.Duration {
	if *kernel != "" {
		return 10
	}
	return 1
}

// patience ends the wait for a process that hangs.
func patience() time.Duration { return time.Minute * slowdown() }

// A process is one start of a replica.
type process struct {
	id     int
	keys   string // what precedes a key in the path of a request
	cmd    *exec.Cmd
	done   chan struct{}
	output bytes.Buffer // it may be read once done is closed
}

func peerAddress(id int) string   { return fmt.Sprint("127.0.0.1:", 7000+id) }
func clientAddress(id int) string { return fmt.Sprint("127.0.0.1:", 8000+id) }

// replicaDir returns the data directory of a replica.
func (d *disk) replicaDir(id int) string { return filepath.Join(d.dir, fmt.Sprint("replica-", id)) }

func (s subject) command(id int, dir string) *exec.Cmd {
	programs := os.Getenv(programsVariable)
	if s.name == boltnode.name {
		return exec.Command(filepath.Join(programs, "boltnode"), "-id", fmt.Sprint(id), "-dir", dir,
			"-peer", peerAddress(id), "-http", clientAddress(id), "-founders", peerAddress(id))
	}
	if s.engine == "" {
		return exec.Command(filepath.Join(programs, "host"), dir, peerAddress(id), clientAddress(id))
	}

	args := []string{"start", "--id", fmt.Sprint(id), "--dir", dir, "--engine", s.engine,
		"--snapshot-bytes", fmt.Sprint(cmp.Or(s.snapshotBytes, 4<<20))}
	if *kernel != "" && s.replicas > 1 { // otherwise a leader would lose its term in each slow sync
		args = append(args, "--election-ticks", "300")
	}
	for member := 1; member <= s.replicas; member++ {
		args = append(args, "--member", fmt.Sprintf("%d=%s,%s", member, peerAddress(member), clientAddress(member)))
	}
	return exec.Command(filepath.Join(programs, "kvd"), args...)
}

// A cluster is one start of each replica.
type cluster []*process

// start starts all replicas on a mounted disk. The end of the test kills them.
func (s subject) start(t *testing.T, d *disk) (c cluster) {
	t.Cleanup(func() { c.stop(syscall.SIGKILL) })
	for id := 1; id <= s.replicas; id++ {
		p := &process{id: id, keys: "/v1/kv/", cmd: s.command(id, d.replicaDir(id)), done: make(chan struct{})}
		if s.name == boltnode.name {
			p.keys = "/keys/"
		}
		p.cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
		p.cmd.Stdout = &p.output
		p.cmd.Stderr = &p.output
		check(t, p.cmd.Start())
		go func() {
			_ = p.cmd.Wait() // ProcessState has the result
			close(p.done)
		}()
		c = append(c, p)
	}
	return c
}

func (c cluster) stop(signal syscall.Signal) {
	for _, p := range c {
		_ = p.cmd.Process.Signal(signal) // it may have exited
	}
	for _, p := range c {
		<-p.done
	}
}

// outputs kills the processes, and returns the end of what each has printed.
func (c cluster) outputs() string {
	c.stop(syscall.SIGKILL)
	var text strings.Builder
	for _, p := range c {
		lines := strings.SplitAfter(p.output.String(), "\n")
		fmt.Fprintf(&text, "\nreplica %d (%v):\n%s", p.id, p.cmd.ProcessState, strings.Join(lines[max(len(lines)-15, 0):], ""))
	}
	return text.String()
}

func (c cluster) anyExited() bool { return slices.ContainsFunc(c, (*process).exited) }

func (p *process) exited() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}

// refusedWith reports whether p has exited by itself, without a crash, and has named a cause, such as a file.
func (p *process) refusedWith(cause string) bool {
	if !p.exited() {
		return false
	}
	output := p.output.String()
	return p.cmd.ProcessState.ExitCode() > 0 && !strings.Contains(output, "goroutine ") && strings.Contains(output, cause)
}

var transport = &http.Transport{MaxIdleConnsPerHost: writers}

// request makes one attempt. The status is zero if there was no complete response.
func (p *process) request(method string, key int, body []byte) (status int, response []byte) {
	request, err := http.NewRequest(method, fmt.Sprint("http://", clientAddress(p.id), p.keys, "key-", key), bytes.NewReader(body))
	if err != nil {
		panic(err)
	}
	client := http.Client{Timeout: patience(), Transport: transport}
	r, err := client.Do(request)
	if err != nil {
		return 0, nil
	}
	defer r.Body.Close()

	response, err = io.ReadAll(r.Body)
	if err != nil {
		return 0, nil
	}
	return r.StatusCode, response
}

// await repeats attempt until it succeeds. It returns an error if p exits first, or hangs.
func (p *process) await(attempt func() bool) error {
	for deadline := time.Now().Add(patience()); !attempt(); time.Sleep(5 * time.Millisecond * slowdown()) {
		if p.exited() {
			return fmt.Errorf("replica %d has exited", p.id)
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("replica %d does not serve", p.id)
		}
	}
	return nil
}
