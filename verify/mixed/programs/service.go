package programs

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/service"
)

// serviceState also has what the library supplies to commands, on which all builds must agree.
type serviceState struct {
	Registers registers
	Changes   map[string]*change
}

// A change describes the latest command on a register.
type change struct {
	Index  uint64
	Time   time.Duration
	Date   time.Time
	Random uint64
	Author author
}

// An author has methods that do not give it back, so the format of its snapshots depends on the revision.
type author struct {
	name  string
	calls int
}

// MarshalText implements encoding.TextMarshaler.
func (a author) MarshalText() ([]byte, error) { return []byte(a.name), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (a *author) UnmarshalText(text []byte) error {
	a.name = string(text)
	return nil
}

var errTaken = errors.New("the register has a value")

func (s *serviceState) update(e service.Entry, q request) (response, error) {
	r := s.Registers.execute(q)
	if !r.OK {
		return r, fmt.Errorf("%w under the key %s", errTaken, q.Key)
	}
	s.Changes[q.Key] = &change{Index: e.Index, Time: e.Time, Date: e.Date, Random: e.Rand().Uint64(),
		Author: author{name: q.Value, calls: 1}}
	return r, nil
}

func (s *serviceState) read(q request) (response, error) { return s.Registers.execute(q), nil }

func (s *serviceState) dump(struct{}) (string, error) {
	return fmt.Sprintf("%s\n%s\n", encode(s.Registers), encode(s.Changes)), nil
}

// A definition is the service with its operations. Each process has its own.
type definition struct {
	service      *service.Service[serviceState]
	update, read service.Op[request, response]
	dump         service.Op[struct{}, string]
}

func define() definition {
	s := &service.Service[serviceState]{Name: "registers", New: func() *serviceState {
		return &serviceState{Registers: registers{}, Changes: map[string]*change{}}
	}}
	return definition{
		service: s,
		update:  service.Command(s, "update", (*serviceState).update),
		read:    service.Query(s, "read", (*serviceState).read),
		dump:    service.Query(s, "dump", (*serviceState).dump),
	}
}

// RunService runs a command of the service's program until ctx is done, and returns the exit code.
func RunService(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	return define().service.Run(ctx, args, stdout, stderr)
}

// ServiceClient calls the service.
type ServiceClient struct {
	definition
	client *service.Client
}

// NewServiceClient returns a client of the replicas at some client addresses.
func NewServiceClient(addresses ...string) (*ServiceClient, error) {
	c, err := service.NewClient(client.Config{Addresses: addresses})
	return &ServiceClient{define(), c}, err
}

// Do executes an operation.
func (c *ServiceClient) Do(ctx context.Context, op, key, value string) (string, bool, error) {
	call := c.update
	if op == Read {
		call = c.read
	}

	r, err := call.Call(ctx, c.client, request{Op: op, Key: key, Value: value})
	_, rejected := errors.AsType[*service.Rejection](err)
	if rejected { // only errTaken does that
		return "", false, nil
	}
	return r.Value, r.OK, classify(err, service.ErrUnknown)
}

// Dump returns the state of the replica that answers.
func (c *ServiceClient) Dump(ctx context.Context) (string, error) {
	return c.dump.Call(ctx, c.client.WithLevel(server.Stale), struct{}{})
}
