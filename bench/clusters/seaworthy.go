package main

import (
	"context"
	"io"
	"net"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/server"
)

var seaworthy = contestant{
	name:     "seaworthy",
	settings: "package `server` of this repository, with its defaults",
	start:    startSeaworthy,
}

type seaworthyReplica struct{ *server.Server }

func startSeaworthy(p place) (replica, error) {
	var founding []core.Member
	for i, a := range p.Addresses {
		founding = append(founding, core.Member{ID: core.ReplicaID(i + 1), Address: a})
	}
	l, err := net.Listen("tcp", p.Endpoint.Listen)
	if err != nil {
		return nil, err
	}
	s, err := server.Start(server.Config{
		ID: core.ReplicaID(p.ID), Cluster: 0x5ea, Dir: p.Dir, Founding: founding,
		Machine: seaworthyMachine{newTable(p.Shape)}, Listener: l, SnapshotBytes: snapshotLogBytes,
	})
	if err != nil {
		return nil, err
	}
	return seaworthyReplica{s}, nil
}

func (r seaworthyReplica) leads() bool {
	status, err := r.Status(context.Background())
	return err == nil && status.Role == core.RoleLeader
}

func (r seaworthyReplica) write(ctx context.Context, command []byte) error {
	_, err := r.Propose(ctx, command)
	return err
}

func (r seaworthyReplica) read(ctx context.Context, key []byte) error {
	_, err := r.Read(ctx, key, server.Linearizable)
	return err
}

func (r seaworthyReplica) submit(calls []*call) {
	writes, commands := make([]*call, 0, len(calls)), make([][]byte, 0, len(calls))
	for _, c := range calls {
		if !c.read {
			writes, commands = append(writes, c), append(commands, c.data)
		} else if err := r.ReadAsync(c.data, server.Linearizable, func(_ server.Result, err error) { c.finish(err) }); err != nil {
			c.finish(err)
		}
	}
	if err := r.ProposeBatch(commands, func(i int, _ server.Result, err error) { writes[i].finish(err) }); err != nil {
		for _, c := range writes {
			c.finish(err)
		}
	}
}

func (r seaworthyReplica) snapshot(ctx context.Context) error {
	_, err := r.Snapshot(ctx)
	return err
}

func (r seaworthyReplica) addLearner(ctx context.Context, p place) error {
	add := core.Operation{Kind: confchange.AddLearner, ID: core.ReplicaID(p.ID), Address: p.Endpoint.Public}
	return r.Change(ctx, core.Change{Operations: []core.Operation{add}})
}

func (r seaworthyReplica) peek(ctx context.Context, key []byte) []byte {
	result, _ := r.Read(ctx, key, server.Stale)
	return result.Reply
}

func (r seaworthyReplica) close() error { return r.Close() }

// seaworthyMachine implements replica.StateMachine. One goroutine uses it.
type seaworthyMachine struct{ table }

func (m seaworthyMachine) Apply(_, _ uint64, command, reply []byte) []byte {
	m.put(command)
	return reply
}

func (m seaworthyMachine) Query(query, reply []byte) []byte { return m.get(query, reply) }
func (m seaworthyMachine) Snapshot() io.WriterTo            { return m.clone() }
func (m seaworthyMachine) Restore(r io.Reader) error        { return m.restore(r) }
func (m seaworthyMachine) Digest() uint64                   { return 0 }
