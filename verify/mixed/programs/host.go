package programs

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"io/fs"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"reflect"
	"time"

	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/server/multiraft"
)

// Host is a multiraft host whose groups hold registers.
type Host struct{ *multiraft.Host }

// StartHost starts a host. Its groups have small logs, so that replicas often start from a snapshot, or receive one.
func StartHost(dir, address string) (*Host, error) {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return nil, err
	}

	config := multiraft.Config{
		Cluster: 0x5ea5, Dir: dir, Address: address, Listener: listener,
		Logger: slog.New(slog.NewTextHandler(os.Stderr, nil)),
		Configure: func(_ string, c *server.Config) error {
			c.Machine = &groupMachine{registers{}}
			c.SnapshotInterval = time.Second << rand.N(5)
			return nil
		},
	}
	// This file is also compiled with releases that lack the field.
	if field := reflect.ValueOf(&config).Elem().FieldByName("TrustNetwork"); field.IsValid() {
		field.SetBool(true)
	}
	h, err := multiraft.Start(config)
	return &Host{h}, err
}

// Cluster returns the cluster ID of this host's running replica of a group. A restored group has a new one.
func (h *Host) Cluster(group string) (uint64, error) {
	s, err := h.Group(group)
	if err != nil {
		return 0, err
	}
	return uint64(s.Cluster()), nil
}

// replica returns this host's replica of a group, provided that it has the given cluster ID.
func (h *Host) replica(group string, cluster uint64) (*server.Server, error) {
	s, err := h.Group(group)
	if err == nil && uint64(s.Cluster()) != cluster {
		return nil, fmt.Errorf("the replica of %s has the cluster ID %x, want %x", group, uint64(s.Cluster()), cluster)
	}
	return s, err
}

// Do executes an operation through this host's replica.
func (h *Host) Do(ctx context.Context, group string, cluster uint64, op, key, value string) (string, bool, error) {
	s, err := h.replica(group, cluster)
	if err != nil {
		return "", false, refusal{err}
	}

	data := encode(request{Op: op, Key: key, Value: value})
	var result server.Result
	if op == Read {
		result, err = s.Read(ctx, data, server.Linearizable)
	} else {
		result, err = s.Submit(ctx, data)
	}
	if err != nil {
		return "", false, classify(err, server.ErrUnknown)
	}

	var r response
	err = json.Unmarshal(result.Reply, &r)
	return r.Value, r.OK, err
}

// Backup returns a backup from this host's replica.
func (h *Host) Backup(ctx context.Context, group string, cluster uint64) ([]byte, error) {
	s, err := h.replica(group, cluster)
	if err != nil {
		return nil, err
	}

	var backup bytes.Buffer
	_, err = s.Backup(ctx, &backup)
	return backup.Bytes(), err
}

// Restore is that of the library, with fs.ErrExist in place of multiraft.ErrExists.
func (h *Host) Restore(ctx context.Context, group string, backup io.Reader, hosts ...string) error {
	err := h.Host.Restore(ctx, group, backup, hosts...)
	if errors.Is(err, multiraft.ErrExists) {
		return fmt.Errorf("%w: %w", fs.ErrExist, err)
	}
	return err
}

// Problems returns the kind and the detail of each problem in the host's status, by group.
func (h *Host) Problems(ctx context.Context) map[string]string {
	problems := map[string]string{}
	for _, p := range h.Status(ctx).Attention {
		problems[p.Group] = p.Kind + ": " + p.Detail
	}
	return problems
}

// groupMachine implements replica.StateMachine.
type groupMachine struct{ registers registers }

func (m *groupMachine) Apply(_, _ uint64, command, reply []byte) []byte {
	return m.Query(command, reply)
}

func (m *groupMachine) Query(query, reply []byte) []byte {
	var q request
	if err := json.Unmarshal(query, &q); err != nil {
		panic(fmt.Sprintf("no client has sent %q: %v", query, err))
	}
	return append(reply, encode(m.registers.execute(q))...)
}

func (m *groupMachine) Snapshot() io.WriterTo { return frozen(encode(m.registers)) }

func (m *groupMachine) Restore(r io.Reader) error {
	text, err := io.ReadAll(r)
	if err != nil {
		return err
	}
	m.registers = registers{}
	return json.Unmarshal(text, &m.registers)
}

func (m *groupMachine) Digest() uint64 {
	hash := fnv.New64a()
	hash.Write(encode(m.registers))
	return hash.Sum64()
}

// frozen is a snapshot, which can be written repeatedly.
type frozen []byte

func (f frozen) WriteTo(w io.Writer) (int64, error) { return bytes.NewReader(f).WriteTo(w) }
