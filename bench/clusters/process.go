package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/cputime"
)

// The first arguments of this program's child processes. The second one is JSON.
const (
	jobWord     = "job"
	replicaWord = "replica"
)

// child returns a command that runs this program in another role.
func child[T any](word string, arguments T) (*exec.Cmd, error) {
	program, err := os.Executable()
	if err != nil {
		return nil, err
	}
	text, err := json.Marshal(arguments)
	command := exec.Command(program, word, string(text))
	command.Stderr = os.Stderr
	return command, err
}

// replicaArguments are those of a process that runs one replica.
type replicaArguments struct {
	Contestant string
	Place      place
}

// process is a member that runs in a child process.
//
// A line on the child's stdin requests its status, which it writes as a line on stdout. The child exits when its stdin
// closes, and so also when the clients' process is killed.
type process struct {
	*line
	command *exec.Cmd
	input   io.WriteCloser
	output  *bufio.Reader
}

func startProcess(name string, p place) (_ member, err error) {
	m := &process{}
	m.command, err = child(replicaWord, replicaArguments{name, p})
	if err != nil {
		return nil, err
	}
	m.input, err = m.command.StdinPipe()
	if err != nil {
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
	var address string
	if _, err = fmt.Fscanln(m.output, &address); err == nil {
		m.line, err = dial(address)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("a replica has not started: %w", err), m.close())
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
	if m.line != nil {
		_ = m.conn.Close()
	}
	return errors.Join(m.input.Close(), m.command.Wait())
}

// serve is the child's side. It returns when stdin closes, without stopping the replica.
func serve(a replicaArguments) error {
	c, err := find(a.Contestant)
	if err != nil {
		return err
	}
	r, err := c.start(a.Place)
	if err != nil {
		return err
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	go func() {
		if conn, err := l.Accept(); err == nil {
			answer(conn, r, a.Place.Shape)
		}
	}()
	fmt.Println(l.Addr())
	for questions := bufio.NewScanner(os.Stdin); questions.Scan(); {
		fmt.Println(r.leads(), int64(cputime.Process()))
	}
	return nil
}
