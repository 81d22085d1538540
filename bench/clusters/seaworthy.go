package main

import (
	"context"
	"io"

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
	l, dial, err := p.TLS.listen(p.Endpoint.Listen)
	if err != nil {
		return nil, err
	}
	s, err := server.Start(server.Config{
		ID: core.ReplicaID(p.ID), Cluster: 0x5ea, Dir: p.Dir, Founding: founding,
		Machine: seaworthyMachine{newTable(p.Shape)}, Listener: l, Dial: dial, SnapshotBytes: p.Shape.SnapshotBytes,
		Tick: tick, ElectionTicks: uint32(electionTimeout / tick), HeartbeatTicks: uint32(heartbeatInterval / tick),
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

// submit makes one call for each write. ProposeBatch would be faster, but the other libraries have nothing like it.
func (r seaworthyReplica) submit(calls []*call) {
	for _, c := range calls {
		done := func(_ server.Result, err error) { c.finish(err) }
		var err error
		if c.read {
			err = r.ReadAsync(c.data, server.Linearizable, done)
		} else {
			err = r.ProposeAsync(c.data, done)
		}
		if err != nil {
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
type seaworthyMachine struct{ *table }

func (m seaworthyMachine) Apply(_, _ uint64, command, reply []byte) []byte {
	m.put(command)
	return reply
}

func (m seaworthyMachine) Query(query, reply []byte) []byte { return m.get(query, reply) }
func (m seaworthyMachine) Snapshot() io.WriterTo            { return m.snapshot() }
func (m seaworthyMachine) Restore(r io.Reader) error        { return m.restore(r) }
func (m seaworthyMachine) Digest() uint64                   { return 0 }
