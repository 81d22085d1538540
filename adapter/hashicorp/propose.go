package hashicorp

import (
	"cmp"
	"container/list"
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/server"
)

// Propose replicates a command, and returns the value that the FSM's Apply has returned and the entry's index, like
// raft.Raft.Apply and its future. s must be the server that runs m. Only the leader accepts the command, and the errors
// are those of server.Server.Propose: after server.ErrUnknown the command may still be applied.
//
// A Go value cannot be forwarded. To write at any replica, use server.Server.Submit, which returns the encoded reply.
func (m *Machine) Propose(ctx context.Context, s *server.Server, command []byte) (response any, index uint64, err error) {
	wait := m.responses.expect()
	result, err := s.Propose(ctx, command)
	if err != nil {
		m.responses.take(wait, 0)
		return nil, 0, err
	}

	response, ok := m.responses.take(wait, result.Index)
	if !ok {
		err = errors.Join(server.ErrUnknown, errors.New("hashicorp: the server does not run this Machine"))
	}
	return response, uint64(result.Index), err
}

// responses keeps what Apply returns for as long as a Propose may ask for it: the responses since the oldest call that
// still waits. Those entries were in flight together with it, so core.Limits.UnappliedBytes bounds them.
type responses struct {
	mu      sync.Mutex
	last    core.Index
	waiting list.List // for each call, oldest first, what last was when it began
	kept    []response
}

type response struct {
	index core.Index
	value any
}

func (r *responses) expect() *list.Element {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.waiting.PushBack(r.last)
}

func (r *responses) add(index core.Index, value any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.last = index
	if r.waiting.Len() > 0 {
		r.kept = append(r.kept, response{index, value})
	}
}

// take ends a wait, and returns the response to the entry at index.
func (r *responses) take(wait *list.Element, index core.Index) (value any, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	i, ok := r.find(index)
	if ok {
		value = r.kept[i].value
	}
	r.waiting.Remove(wait)
	unwanted := len(r.kept)
	if oldest := r.waiting.Front(); oldest != nil {
		unwanted, _ = r.find(oldest.Value.(core.Index) + 1)
	}
	clear(r.kept[:unwanted])
	r.kept = r.kept[unwanted:]
	return value, ok
}

func (r *responses) find(index core.Index) (int, bool) {
	return slices.BinarySearchFunc(r.kept, index, func(k response, i core.Index) int { return cmp.Compare(k.index, i) })
}
