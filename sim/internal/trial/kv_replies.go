package trial

import (
	"bytes"
	"fmt"

	"github.com/seaworthy-raft/seaworthy/kv"
)

// tryReply corrupts a reply. The bytes must be rejected, or be the canonical encoding of the reply that they decode to.
func tryReply(reply []byte, d *Rand) error {
	if len(reply) == 0 {
		return nil
	}
	var r kv.Reply
	for _, b := range [...][]byte{reply, garble(reply, d)} {
		if kv.DecodeReply(b, &r) == nil && (!bytes.Equal(kv.AppendReply(nil, &r), b) ||
			kv.ReplyDeadline(b) != r.Deadline) {
			return fmt.Errorf("the bytes %x are read as the reply %+v, which has others, or the deadline %d",
				b, r, kv.ReplyDeadline(b))
		}
	}
	return nil
}

// checkEvents checks that the events that a store reports for a command agree with its reply.
func checkEvents(c *kv.Command, reply []byte, events kv.Event) error {
	var r kv.Reply
	err := kv.DecodeReply(reply, &r)
	has, conflict := func(e kv.Event) bool { return events&e != 0 }, r.Status == kv.StatusConflict
	if err != nil || has(kv.EventConflict) != (conflict && c.Op != kv.OpTxn) ||
		has(kv.EventTxnConflict) != (conflict && c.Op == kv.OpTxn) ||
		has(kv.EventScanCut) != r.More || has(kv.EventSessionRegistered) != (r.Session != 0) ||
		has(kv.EventChanged) != (r.Status == kv.StatusOK && r.Version != 0 && !c.ReadOnly()) {
		return fmt.Errorf("%+v is answered %+v, but its events are %#b; error: %v", *c, r, events, err)
	}
	return nil
}
