package redisapi

import (
	"bytes"
	"context"
	"slices"

	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/store"
)

// A condition of the store applies to a whole transaction, but that of a command such as SET NX must affect only that command.
// So the replica reads the keys of the conditions, and leaves out the writes of the commands whose conditions fail. The
// transaction then requires only what those decisions rest on, which is usually whether a key exists. Other clients can keep
// incrementing the key without causing a conflict.

// needsDecision reports whether the transaction cannot be sent to the store as it is.
func (m *merged) needsDecision() bool {
	return (len(m.Conditions) > 0 && len(m.ends) > 1) || slices.ContainsFunc(m.Writes, comparesDeadlines)
}

// decision is a transaction whose commands' conditions have been decided.
type decision struct {
	merged
	// seen holds the keys that were read for it.
	seen []kv.Item
	// undecided is set if the command after the last one in merged compares an absolute expiry time with a relative one.
	undecided bool
}

// decide reads the keys on which the conditions of m depend. It returns nil if their values exceed one reply.
func (c *clientConn) decide(ctx context.Context, m *merged) (*decision, error) {
	query := &kv.Command{Op: kv.OpTxn}
	for _, condition := range m.Conditions {
		query.Reads = append(query.Reads, condition.Key)
	}
	for _, w := range m.Writes {
		if comparesDeadlines(w) {
			query.Reads = append(query.Reads, w.Key)
		}
	}
	slices.SortFunc(query.Reads, bytes.Compare)
	query.Reads = slices.CompactFunc(query.Reads, bytes.Equal)

	r, err := c.execute(ctx, query)
	switch {
	case err != nil || r.Status == kv.StatusReplyTooLarge:
		return nil, err
	case r.Status != kv.StatusOK:
		return nil, store.ReplyError(r)
	}
	return m.decideFrom(r.Items)
}

// decideFrom follows the keys in seen through the commands of m.
func (m *merged) decideFrom(seen []kv.Item) (*decision, error) {
	d := &decision{seen: seen}
	d.Op = kv.OpTxn
	var tx store.TxnBuffer
	if err := tx.Load(seen, 0); err != nil {
		return nil, err
	}
	initial := make(map[string]*kv.Item, len(seen))
	for i := range seen {
		initial[string(seen[i].Key)] = &seen[i]
	}
	unseen := func(w kv.TxnWrite) bool { return initial[string(w.Key)] == nil }

	var begin partEnds
	for _, end := range m.ends {
		part := m.between(begin, end)
		begin = end
		if len(part.Writes) > 0 && comparesDeadlines(part.Writes[0]) {
			ttl := tx.TTL(part.Writes[0].Key)
			if ttl != 0 && isAbsolute(ttl) != isAbsolute(part.Writes[0].TTL) {
				d.undecided = true
				break
			}
		}

		r, err := tx.Apply(&kv.Command{Conditions: part.Conditions, Writes: slices.DeleteFunc(slices.Clone(part.Writes), unseen)})
		if err != nil {
			return nil, err
		}
		d.Reads = append(d.Reads, part.Reads...)
		for _, condition := range part.Conditions {
			d.Conditions = append(d.Conditions, premiseOf(condition, initial[string(condition.Key)]))
		}
		if r.Status != kv.StatusConflict { // the store reports any other failure itself
			d.Writes = append(d.Writes, part.Writes...)
		}
		d.ends = append(d.ends, d.at())
	}
	return d, nil
}

// premiseOf returns what must still be true of a key when the transaction begins, for condition to be decided the same way.
func premiseOf(condition kv.Condition, seen *kv.Item) kv.Condition {
	switch {
	case seen.Version == 0:
		return kv.Condition{Kind: kv.ConditionAbsent, Key: seen.Key}
	case condition.Kind != kv.ConditionValue:
		return kv.Condition{Kind: kv.ConditionExists, Key: seen.Key}
	case len(seen.Value) <= len(condition.Value): // a longer value might not fit into the transaction
		return kv.Condition{Kind: kv.ConditionValue, Key: seen.Key, Value: seen.Value}
	}
	return kv.Condition{Kind: kv.ConditionVersion, Key: seen.Key, Version: seen.Version}
}

// executeDecided executes a batch that needs a decision. It returns neither a reply nor an error if the batch has had no
// effect, and was split for another attempt. A command that is alone needs no premises, so the attempts come to an end.
func (c *clientConn) executeDecided(m *merged) (*kv.Reply, error) {
	ctx, cancel := c.context()
	defer cancel()
	d, err := c.decide(ctx, m)
	switch {
	case err != nil:
		return nil, err
	case d == nil:
		return &kv.Reply{Status: kv.StatusReplyTooLarge}, nil
	case d.undecided:
		call := &c.calls[len(d.ends)]
		call.command = call.asChange
		call.startsBatch = true
		return nil, nil
	}

	r, err := c.execute(ctx, &d.Command)
	if err != nil {
		return nil, err
	}
	if r.Status != kv.StatusOK && len(m.ends) > 1 {
		c.splitBatch(&d.merged, r)
		return nil, nil
	}
	r.Items = append(r.Items, d.seen...)
	return r, nil
}
