package server

import (
	"bytes"
	"slices"
)

// ProposeAsync is like [Server.Propose], but returns immediately. If it returns nil, done is called exactly once with
// the outcome. Otherwise the command had no effect, and done is not called. Under overload, the command waits for its turn
// without a deadline.
//
// done runs on the event loop, and never inside the call that queued it. It must be fast and must not block, but it may
// call ProposeAsync, [Server.ProposeBatch] and [Server.ReadAsync]. Result.Reply is valid only during the call.
func (s *Server) ProposeAsync(command []byte, done func(Result, error)) error {
	return s.start(requestPropose, command, Linearizable, done)
}

// ProposeBatch is like [Server.ProposeAsync] for several commands, and costs less than one call for each. Either all of
// them are queued, or none is and ProposeBatch returns the error. The commands are copied.
//
// done is called once for each command, with its position in commands. A batch is not a transaction: each command has
// its own log entry and its own outcome. Those that are applied are applied in order.
func (s *Server) ProposeBatch(commands [][]byte, done func(i int, result Result, err error)) error {
	if len(commands) == 0 {
		return nil
	}
	var space [64]*request
	requests := slices.Grow(space[:0], len(commands))
	for i, command := range commands {
		c := s.takeAsyncCall()
		c.request.reuse(requestPropose, command, Linearizable)
		c.position, c.batchDone = i, done
		requests = append(requests, &c.request)
	}
	return s.inbox.addProposals(requests)
}

// ReadAsync is like [Server.Read], but returns immediately. done is called as for [Server.ProposeAsync], except that a
// Stale read calls it on the state machine's goroutine, which may run at the same time as the event loop.
func (s *Server) ReadAsync(query []byte, level Level, done func(Result, error)) error {
	return s.start(requestRead, query, level, done)
}

func (s *Server) start(kind requestKind, data []byte, level Level, done func(Result, error)) error {
	c := s.takeAsyncCall()
	c.request.reuse(kind, data, level)
	c.done = done
	return s.inbox.add(&c.request)
}

// asyncCall is an asynchronous request. It is reused once its outcome has been delivered.
type asyncCall struct {
	// One of done and batchDone is set.
	done      func(Result, error)
	batchDone func(int, Result, error)
	position  int
	request   request
}

func (s *Server) takeAsyncCall() *asyncCall {
	if c, ok := s.inbox.asyncCalls.Get().(*asyncCall); ok {
		return c
	}
	c := &asyncCall{}
	c.request.done = func(result Result, err error) {
		s.inbox.auditor.deliver(&c.request)
		if c.done != nil {
			c.done(result, err)
		} else {
			c.batchDone(c.position, result, err)
		}
		c.done, c.batchDone, c.request.data = nil, nil, nil
		s.inbox.asyncCalls.Put(c)
	}
	return c
}

// A request must own its data. Small data is copied into shared chunks, which saves an allocation per request. Large
// data is cloned before the inbox is locked.
const (
	smallDataBytes = 512
	// chunkBytes is small because one entry in the log keeps its whole chunk alive, even if the other commands in it
	// were refused.
	chunkBytes = 8 << 10
)

// cloneLarge returns a clone of data, unless it is small enough for a chunk.
func cloneLarge(data []byte) []byte {
	if len(data) > smallDataBytes {
		return bytes.Clone(data)
	}
	return data
}

// chunk is the unused rest of an allocation that requests share.
type chunk []byte

// copySmall returns a copy of data if cloneLarge does not.
func (c *chunk) copySmall(data []byte) []byte {
	n := len(data)
	if n == 0 {
		return nil
	} else if n > smallDataBytes {
		return data
	}
	if len(*c) < n {
		*c = make(chunk, chunkBytes)
	}
	own := (*c)[:n:n]
	*c = (*c)[n:]
	copy(own, data)
	return own
}
