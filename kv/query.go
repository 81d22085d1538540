package kv

// Query answers an encoded command from the current state, appends the encoded reply to reply, and returns the result.
// The command must be ReadOnly and have no session; otherwise the reply is StatusNotRead. The reply is the one that
// Apply would give now, but Query changes nothing. For a linearizable read, the caller must first ensure that the state
// is recent enough. See Command.Clock for keys with an absolute deadline.
func (m *Machine) Query(query, reply []byte) []byte {
	m.begin()
	c := &m.command
	switch err := DecodeCommand(query, c); {
	case err != nil:
		m.refuse(err)
	case !c.ReadOnly() || c.Session != 0:
		m.reply.Status = StatusNotRead
	case m.mustWait(c):
		m.reply.Status = StatusClaimed
	default:
		m.execute(c)
	}
	if m.overdue {
		m.begin()
		m.reply.Status = StatusClockBehind
	}
	return AppendReply(reply, &m.reply)
}

func (m *Machine) get(key []byte) {
	r := m.find(key)
	if r == nil {
		m.reply.Status = StatusNotFound
		return
	}
	m.reply.Version, m.reply.Value, m.reply.Deadline = r.version, r.value, r.deadline
}

// scan answers OpScan and OpScanPrefix.
func (m *Machine) scan(c *Command) {
	from, end := c.Key, c.End
	if c.Op == OpScanPrefix {
		m.bound = prefixEnd(m.bound[:0], c.Key)
		end = m.bound
	}
	limit := int(c.Limit)
	if limit == 0 || limit > ScanItemsMax || limit < 0 { // below 0: int has 32 bits
		limit = ScanItemsMax
	}
	size := replyBytes
	visit := func(r *record) bool {
		m.noteRead(r)
		it := Item{Key: r.key, Value: r.value, Version: r.version, Deadline: r.deadline}
		size += it.bytes()
		if len(m.reply.Items) == limit || size > ReplyBytesMax {
			m.reply.More = true
			m.events |= EventScanCut
			return false
		}
		m.reply.Items = append(m.reply.Items, it)
		return true
	}
	if c.Reverse {
		m.records.descend(from, end, m.now(), visit)
	} else {
		m.records.ascend(from, end, m.now(), visit)
	}
}

// prefixEnd appends the first key after all keys that begin with prefix, or nothing if there is
// none.
func prefixEnd(dst, prefix []byte) []byte {
	for len(prefix) > 0 && prefix[len(prefix)-1] == 0xff {
		prefix = prefix[:len(prefix)-1]
	}
	if len(prefix) == 0 {
		return dst
	}
	dst = append(dst, prefix...)
	dst[len(dst)-1]++
	return dst
}

// NextKey returns the smallest valid key that is greater than key, for resuming a scan. It returns nil if there is
// none.
func NextKey(key []byte) []byte {
	if len(key) < KeyBytesMax {
		return append(append(make([]byte, 0, len(key)+1), key...), 0)
	}
	return PrefixEnd(key)
}

// PrefixEnd returns the first key that is greater than every key beginning with prefix: as the
// End of a scan or delete-range from prefix, it covers exactly those keys. It is empty, which
// means no bound, if there is no such key.
func PrefixEnd(prefix []byte) []byte { return prefixEnd(nil, prefix) }
