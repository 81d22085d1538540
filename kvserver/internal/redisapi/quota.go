package redisapi

import (
	"bytes"
	"slices"

	"github.com/seaworthy-raft/seaworthy/kv"
)

// The store blames no single write if a batch exceeds the quota. So all commands of that batch that write become suspects,
// and run alone. Once several in a row have succeeded, refusals seem rare, and short batches resume.

// suspectsFitMin is how many suspects must succeed in a row.
const suspectsFitMin = 4

// suspectWrites marks the commands of a batch that has exceeded the quota.
func (c *clientConn) suspectWrites(m *merged) {
	c.suspectsFit = 0
	writes := 0
	for i, end := range m.ends {
		c.calls[i].suspect = end.writes > writes // not a read, or a command whose condition does not hold
		writes = end.writes
	}
}

// noteSuspect takes the status of the first waiting command, a suspect that has run as m.
func (c *clientConn) noteSuspect(m *merged, status kv.Status) {
	if status == kv.StatusFull {
		c.suspectsFit = 0
		c.readBeforeExpiring(m.Writes)
		return
	}

	c.suspectsFit++
	if c.suspectsFit >= suspectsFitMin {
		for i := range c.calls {
			c.calls[i].suspect = false
		}
		c.batchLimit = batchGrowth
	}
}

// readBeforeExpiring has each waiting EXPIRE read its key first, if a write of that key was refused. The key is probably
// absent, which a read shows without a log entry.
func (c *clientConn) readBeforeExpiring(refused []kv.TxnWrite) {
	for i := 1; i < len(c.calls); i++ {
		call := &c.calls[i]
		if call.refused != "" || call.plan == nil || call.flags&flagExpire == 0 {
			continue
		}
		if slices.ContainsFunc(refused, func(w kv.TxnWrite) bool { return bytes.Equal(w.Key, call.args[1]) }) {
			call.command = call.asChange
			call.startsBatch = true
		}
	}
}
