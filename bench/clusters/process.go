package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"sync"
	"time"
)

// process is a member that runs in a child process: this program with other arguments. The child's side is in serve.go.
//
// A line on the child's stdin requests its status, which it writes as a line on stdout. The child exits when its stdin
// closes, and so also when the clients' process is killed.
type process struct {
	command *exec.Cmd
	input   io.WriteCloser
	output  *bufio.Reader
	address string // for clients

	mu      sync.Mutex
	clients int // that have asked for a line
	lines   []*line
}

func startProcess(name string, procs int, p place) (member, error) {
	program, err := os.Executable()
	if err != nil {
		return nil, err
	}
	m := &process{command: exec.Command(program, append([]string{replicaWord, name, p.dir, strconv.Itoa(p.id)}, p.addresses...)...)}
	m.command.Env = append(os.Environ(), fmt.Sprintf("GOMAXPROCS=%d", procs))
	m.command.Stderr = os.Stderr
	if m.input, err = m.command.StdinPipe(); err != nil {
		return nil, err
	}
	output, err := m.command.StdoutPipe()
	if err != nil {
		return nil, err
	}
	m.output = bufio.NewReader(output)
	if err := m.command.Start(); err != nil {
		return nil, err
	}
	if _, err := fmt.Fscanln(m.output, &m.address); err != nil {
		return nil, errors.Join(errors.New("a replica has not started"), m.close())
	}
	return m, nil
}

// status returns zeros if the process has exited. Its clients notice that too.
func (m *process) status() (leads bool, cpu time.Duration) {
	if _, err := fmt.Fprintln(m.input); err == nil {
		_, _ = fmt.Fscanln(m.output, &leads, (*int64)(&cpu))
	}
	return leads, cpu
}

func (m *process) leads() bool {
	leads, _ := m.status()
	return leads
}

func (m *process) cpuTime() time.Duration {
	_, cpu := m.status()
	return cpu
}

func (m *process) close() error {
	for _, l := range m.lines {
		_ = l.conn.Close()
	}
	return errors.Join(m.input.Close(), m.command.Wait())
}

// linesMax is how many TCP connections the clients share.
const linesMax = 8

// connect returns one of the lines that the clients share.
func (m *process) connect(ctx context.Context) (service, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.clients++; len(m.lines) < linesMax {
		l, err := dial(ctx, m.address)
		if err != nil {
			return nil, err
		}
		m.lines = append(m.lines, l)
	}
	return m.lines[m.clients%len(m.lines)], nil
}
