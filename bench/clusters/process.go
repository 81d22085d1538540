package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"time"

	"github.com/seaworthy-raft/seaworthy/bench/clusters/internal/child"
	"github.com/seaworthy-raft/seaworthy/internal/cli"
)

// The roles of this program's child processes.
const (
	jobRole     = "job"
	replicaRole = "replica"
)

// replicaArguments are those of a process that runs one replica.
type replicaArguments struct {
	Contestant string
	Place      place
}

// status is that process's reply to every request.
type status struct {
	Address string // for its clients
	Leads   bool
	CPU     time.Duration
}

// process is a member that runs in a child process.
type process struct {
	*line
	child *child.Process[struct{}, status]
}

func startProcess(name string, p place) (member, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	c, err := child.Start[struct{}, status](context.Background(), self, replicaRole, replicaArguments{name, p})
	if err != nil {
		return nil, err
	}

	m := &process{child: c}
	s, err := c.Ask(struct{}{})
	if err == nil {
		m.line, err = dial(s.Address)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("a replica has not started: %w", err), c.Close())
	}
	return m, nil
}

// status returns zeros if the process has exited. Its clients notice that too.
func (m *process) status() status {
	s, _ := m.child.Ask(struct{}{})
	return s
}

func (m *process) leads() bool { return m.status().Leads }

func (m *process) close() error {
	_ = m.conn.Close()
	return m.child.Close()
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
	return child.Serve(func(struct{}) (status, error) {
		return status{l.Addr().String(), r.leads(), cli.CPUTime()}, nil
	})
}
