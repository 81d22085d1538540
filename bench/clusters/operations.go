package main

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/host/system/ctxtime"
)

// operation is a change of the cluster whose duration is measured.
type operation string

const (
	joinFromLog      operation = "join from the log"
	joinFromSnapshot operation = "join from a snapshot"
	failover         operation = "failover"
)

const (
	// operationTime is how long an operation may take.
	operationTime = 30 * time.Second
	// steadyTime is how far behind a member may be that has caught up with steady writes, apart from the round trip.
	steadyTime = 100 * time.Millisecond
)

// backlogBytes is the log that is written before a join. It is too short for a snapshot, and longer than what any library
// keeps before one.
func (s shape) backlogBytes() int { return int(s.SnapshotBytes / 4) }

// reconfigurable is a replica whose cluster can take in members.
type reconfigurable interface {
	replica
	// snapshot takes a snapshot, and compacts the log.
	snapshot(ctx context.Context) error
	// addLearner adds a member without a vote.
	addLearner(ctx context.Context, p place) error
	// peek returns the value of a key in this replica's state, however old, or nil.
	peek(ctx context.Context, key []byte) []byte
}

// operate performs the operation of a load, and returns its duration.
func (c *cluster) operate(ctx context.Context, l load) (f figures) {
	ctx, cancel := context.WithTimeout(ctx, operationTime)
	defer cancel()
	var err error
	if l.Operation == failover {
		f.Took, err = c.failOver(ctx)
	} else {
		f.Took, err = c.join(ctx, l)
	}
	if err != nil {
		return figures{Errors: 1, Err: err.Error()}
	}
	return f
}

// failOver stops the leader without a leadership transfer, and returns the time until another one has acknowledged a write.
func (c *cluster) failOver(ctx context.Context) (time.Duration, error) {
	old, begin := c.leader, time.Now()
	c.members = slices.DeleteFunc(c.members, func(m member) bool { return m == old })
	closed := make(chan error, 1)
	go func() { closed <- old.close() }()
	err := c.findLeader(ctx)
	return time.Since(begin), errors.Join(err, <-closed)
}

// join adds a member, and returns the time until it has applied a later write. Under a load, it must also keep up.
func (c *cluster) join(ctx context.Context, l load) (time.Duration, error) {
	leader := c.leader.(reconfigurable)
	if err := c.writeBacklog(ctx); err != nil {
		return 0, err
	}
	if l.Operation == joinFromSnapshot {
		if err := leader.snapshot(ctx); err != nil {
			return 0, fmt.Errorf("snapshot: %w", err)
		}
	}
	p, m, err := c.startMember()
	if err != nil {
		return 0, err
	}
	ctxtime.Sleep(ctx, settleTime) // the libraries compact in the background
	if l.Rate > 0 {
		writes, stop := context.WithCancel(ctx)
		var writing sync.WaitGroup
		defer writing.Wait()
		defer stop()
		writing.Go(func() { c.runAsync(writes, l, newWindow(0, operationTime), 0) })
	}
	begin, restored := time.Now(), restores.Load()
	if err := leader.addLearner(ctx, p); err != nil {
		return 0, fmt.Errorf("adding a member: %w", err)
	}
	for {
		behind, err := c.awaitMarker(ctx, m.(reconfigurable))
		if err == nil && l.Operation == joinFromSnapshot && restores.Load() == restored {
			err = errors.New("the new member has caught up without a snapshot")
		}
		if err != nil || l.Rate == 0 || behind < steadyTime+c.network.RoundTrip {
			return time.Since(begin), err
		}
	}
}

func (c *cluster) writeBacklog(ctx context.Context) error {
	const writers = 128
	errs := make([]error, writers)
	var all sync.WaitGroup
	for i := range errs {
		all.Go(func() {
			for n := i; n < c.shape.backlogBytes()/c.shape.CommandBytes && errs[i] == nil; n += writers {
				errs[i] = c.leader.(replica).write(ctx, c.shape.command(uint64(n)))
			}
		})
	}
	all.Wait()
	if i := slices.IndexFunc(errs, func(err error) bool { return err != nil }); i >= 0 {
		return fmt.Errorf("writing the backlog: %w", errs[i])
	}
	return nil
}

// awaitMarker writes a value that no load overwrites, and returns how long after the leader m has applied it.
func (c *cluster) awaitMarker(ctx context.Context, m reconfigurable) (time.Duration, error) {
	marker := c.shape.command(uint64(time.Now().UnixNano()))
	binary.BigEndian.PutUint64(marker, uint64(c.shape.Keys))
	if err := c.leader.(replica).write(ctx, marker); err != nil {
		return 0, fmt.Errorf("writing a marker: %w", err)
	}
	for begin := time.Now(); ctx.Err() == nil; ctxtime.Sleep(ctx, 2*time.Millisecond) {
		if bytes.Equal(m.peek(ctx, marker[:keyBytes]), marker[keyBytes:]) {
			return time.Since(begin), nil
		}
	}
	return 0, errors.New("the new member has not caught up")
}
