package service

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/core/digest"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/server"
)

// checkedVersion is the cluster version from which the log may hold fingerprints and kv.ConditionAbsentSince.
const checkedVersion = 2

// ExecOptions configures Execute. The zero value is a linearizable read, or a write through any replica.
type ExecOptions struct {
	Level server.Level
	// MaxAge, unless nil, makes a stale read linearizable if the state may be older than that.
	MaxAge *time.Duration
	// Share receives the memory that a large reply takes. A read needs one.
	Share *Share
	// LeaderOnly refuses a write with the code not_leader instead of forwarding it.
	LeaderOnly bool
}

// Result is the outcome of a command that the store has answered, whatever its status.
type Result struct {
	kv.Reply
	// Server has the encoded reply, and says which state answered.
	Server server.Result
}

// Execute runs a command that is within the bounds of package kv. Reads without a session are answered here, and
// everything else goes through the leader's log. It waits for a leader until ctx is done. ErrorOf classifies the error.
func (s *Service) Execute(ctx context.Context, c *kv.Command, opts ExecOptions) (*Result, error) {
	r := &Result{}
	var err error
	began := time.Now()
	if c.ReadOnly() && c.Session == 0 {
		r.Server, err = s.query(ctx, kv.AppendCommand(nil, c), &opts)
	} else {
		r.Server, err = s.write(ctx, c, &opts)
	}
	if err == nil || ctx.Err() != context.Canceled { // a client that has left, as after a hedged read, is no failure
		s.activity.record(c.ReadOnly(), time.Since(began), err)
	}
	if err != nil {
		return nil, err
	}
	if err := kv.DecodeReply(r.Server.Reply, &r.Reply); err != nil {
		return nil, fmt.Errorf("%w: %w", server.ErrUnknown, err)
	}
	if c.Serial != 0 && !answers(&r.Reply, c) {
		return nil, errSerialReused
	}
	return r, nil
}

func (s *Service) query(ctx context.Context, query []byte, opts *ExecOptions) (result server.Result, err error) {
	err = s.withLeader(ctx, func() (err error) {
		result, err = s.read(ctx, query, opts.Level, opts.Share)
		if err == nil && opts.MaxAge != nil && result.Age > *opts.MaxAge {
			result, err = s.read(ctx, query, server.Linearizable, opts.Share)
		}
		return err
	})
	return result, err
}

func (s *Service) write(ctx context.Context, c *kv.Command, opts *ExecOptions) (result server.Result, err error) {
	// A registration is a client's first write. Its response must name the history, which is known once checked
	// returns.
	checked := false
	if c.Serial != 0 || c.Op == kv.OpRegister {
		if checked, err = s.checked(ctx); err != nil {
			return result, err
		}
	}
	command := encode(*c, checked)
	if opts.LeaderOnly {
		err = s.leaderOnly(ctx, func() (err error) {
			result, err = s.Server.Propose(ctx, command)
			return err
		})
		return result, err
	}
	err = s.atLeader(ctx, func() (err error) {
		result, err = s.Server.Submit(ctx, command)
		return err
	}, func(leader string) (err error) {
		result, err = s.legacyCommand(ctx, leader, command)
		return err
	})
	return result, err
}

// checked reports whether the cluster has checkedVersion. This replica's own state may lag behind the upgrade.
func (s *Service) checked(ctx context.Context) (bool, error) {
	if v := s.Server.Version(); v.Cluster < checkedVersion && v.Supported >= checkedVersion {
		if err := s.Barrier(ctx); err != nil {
			return false, err
		}
	}
	return s.Server.Version().Cluster >= checkedVersion, nil
}

// encode encodes a command, with a fingerprint if the cluster can check it. Retries may pass through other builds, so
// the fingerprint of a request must never change.
func encode(c kv.Command, checked bool) []byte {
	fingerprint := c.Fingerprint
	c.Fingerprint = 0
	plain := kv.AppendCommand(nil, &c)
	if !checked || c.Serial == 0 {
		return plain
	}
	if c.Fingerprint = fingerprint; fingerprint == 0 {
		c.Fingerprint = Fingerprint(plain)
	}
	if full := kv.AppendCommand(nil, &c); len(full) <= kv.CommandBytesMax {
		return full
	}
	return plain
}

// Fingerprint returns a kv.Command.Fingerprint for the parts of a request.
func Fingerprint(parts ...[]byte) uint64 {
	h := uint64(len(parts))
	for _, p := range parts {
		h = digest.Bytes(digest.Word(h, uint64(len(p))), p)
	}
	return digest.Finish(h) | 1
}

// answers reports whether r can be the reply to c, rather than to another command with its serial. Before
// checkedVersion, the shape of the reply is the only evidence.
func answers(r *kv.Reply, c *kv.Command) bool {
	switch {
	case r.Status == kv.StatusSerialReused:
		return false
	case c.Op != kv.OpTxn:
		return len(r.Items) == 0 || c.ReadOnly()
	case r.Status == kv.StatusConflict:
		return int(r.Failed) < len(c.Conditions)
	case r.Status == kv.StatusOK:
		return slices.EqualFunc(r.Items, c.Reads, func(it kv.Item, key []byte) bool { return bytes.Equal(it.Key, key) })
	}
	return true
}

// Commit is Execute for a transaction that may hold kv.ConditionAbsentSince, and is sent for the first time.
//
// Before checkedVersion the log cannot hold that condition. It is then checked by a query just before the commit, which
// only requires the key to be absent. That misses only a key that comes and goes while the commit is in flight.
func (s *Service) Commit(ctx context.Context, c *kv.Command, opts ExecOptions) (*Result, error) {
	since := func(one kv.Condition) bool { return one.Kind == kv.ConditionAbsentSince }
	if c.ReadOnly() && c.Session == 0 || !slices.ContainsFunc(c.Conditions, since) {
		return s.Execute(ctx, c, opts)
	}
	if checked, err := s.checked(ctx); err != nil {
		return nil, err
	} else if checked {
		return s.Execute(ctx, c, opts)
	}
	r, err := s.Execute(ctx, &kv.Command{Op: kv.OpTxn, Conditions: c.Conditions}, opts)
	if err != nil || r.Status != kv.StatusOK {
		return r, err
	}
	plain := *c
	plain.Conditions = slices.Clone(c.Conditions)
	for i, one := range plain.Conditions {
		if since(one) {
			plain.Conditions[i] = kv.Condition{Kind: kv.ConditionAbsent, Key: one.Key}
		}
	}
	return s.Execute(ctx, &plain, opts)
}
