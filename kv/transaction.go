package kv

import "bytes"

// transaction checks the conditions, answers the reads, then does the writes. Everything that
// can refuse the command as a whole comes before the first write, except for a write that
// fails: then the previous writes are undone.
func (m *Machine) transaction(c *Command) {
	m.records.prefetch(c)
	if !m.allHold(c.Conditions) {
		return
	}
	if c.Count {
		m.countReads(c.Reads)
	} else if !m.answerReads(c.Reads) {
		return
	}
	m.writeAll(c.Writes)
	if !c.Count || m.reply.Status != StatusOK {
		m.reply.Count = 0
	}
}

// allHold checks the conditions in order, and answers the first that fails.
func (m *Machine) allHold(conditions []Condition) bool {
	// ConditionAbsentSince searches the tombstones. With thousands of conditions, each is shown only its own key's.
	var byKey map[uint64][]removal
	all := m.removals.list
	defer func() { m.removals.list = all }()
	for i := range conditions {
		cond := &conditions[i]
		if i >= TxnConditionsMax && cond.Kind == ConditionAbsentSince {
			if byKey == nil {
				byKey = map[uint64][]removal{}
				for _, r := range all {
					byKey[r.key] = append(byKey[r.key], r)
				}
			}
			m.removals.list = byKey[hashKey(cond.Key)]
		}
		if r := m.find(cond.Key); !m.holds(cond, r) {
			m.conflict(r)
			m.reply.Failed = uint32(i)
			m.events |= EventTxnConflict
			return false
		}
	}
	return true
}

func (m *Machine) countReads(keys [][]byte) {
	for _, key := range keys {
		if m.find(key) != nil {
			m.reply.Count++
		}
	}
}

// holds checks the condition against its key's record, which is nil if the key does not exist.
func (m *Machine) holds(cond *Condition, r *record) bool {
	switch cond.Kind {
	case ConditionVersion:
		return versionOf(r) == cond.Version
	case ConditionValue:
		return r != nil && bytes.Equal(r.value, cond.Value)
	case ConditionExists:
		return r != nil
	case ConditionAbsentSince:
		return m.absentSince(cond.Key, cond.Version)
	default: // ConditionAbsent: the decoder rejects all others
		return r == nil
	}
}

// answerReads fills in the reads, and reports whether they fit into a reply.
func (m *Machine) answerReads(keys [][]byte) bool {
	size := replyBytes
	for _, key := range keys {
		it := Item{Key: key}
		if r := m.find(key); r != nil {
			it.Version, it.Deadline = r.version, r.deadline
			// Within a transaction, writes do not change records in place, so the value stays
			// as it is until the reply is encoded.
			it.Value = r.value
		}
		size += it.bytes()
		if size > ReplyBytesMax {
			m.reply.Items = m.reply.Items[:0]
			m.reply.Status = StatusReplyTooLarge
			return false
		}
		m.reply.Items = append(m.reply.Items, it)
	}
	return true
}

// writeAll does all the writes, or none of them.
func (m *Machine) writeAll(writes []TxnWrite) {
	removed := m.removals
	m.inTxn, m.growth = true, 0
	for i := range writes {
		w := &writes[i]
		status := StatusOK
		switch w.Op {
		case OpPut:
			m.put(m.find(w.Key), w.Key, w.Value, w.TTL)
		case OpDelete:
			if m.remove(w.Key) {
				m.reply.Count++
			}
		case OpAppend:
			status = m.append(w.Key, w.Value)
		case OpIncrement:
			_, status = m.increment(w.Key, w.Delta)
		case OpExpire:
			m.setExpiry(m.find(w.Key), w.When, w.TTL)
		}
		if status == StatusOK && i == len(writes)-1 && m.exceedsQuota(m.growth, m.StateBytes()) {
			status, i = StatusFull, 0 // no write is to blame on its own
		}
		if status != StatusOK {
			if len(m.undo) > 0 {
				m.events |= EventTxnUndone
			}
			m.undoWrites()
			m.changed = false
			m.reply.Items = m.reply.Items[:0]
			m.reply.Status, m.reply.Failed = status, uint32(i)
			break
		}
	}
	m.inTxn = false
	if m.reply.Status == StatusOK {
		m.removals.trim()
		m.notifyTransaction()
	} else {
		m.removals = removed
	}
	clear(m.undo)
	m.undo = m.undo[:0]
}

// undoWrites restores what the writes replaced, in reverse order.
func (m *Machine) undoWrites() {
	for i := len(m.undo) - 1; i >= 0; i-- {
		u := &m.undo[i]
		if u.old != nil {
			m.records.put(u.old, footprintOf(m.records.get(u.key)))
		} else {
			m.records.remove(u.key)
		}
	}
}
