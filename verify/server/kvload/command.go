package kvload

import (
	"bytes"
	"errors"
	"fmt"
	"time"

	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/verify/caller"
)

// A commandCall is a request that amounts to one command of the store, in any protocol but Redis.
type commandCall struct {
	*request
	command kv.Command
	// precondition, if set, runs first. Unless it returns nil, that is the reply, and the command is not executed.
	precondition func(*trial) *kv.Reply
	// project, if set, removes from a reply what the protocol does not show.
	project func(*kv.Reply)

	// got is the reply, as the client has received it. Nothing is copied, so the judge sees if its memory is used again.
	got *kv.Reply
	// lives is the time to live that came with the reply, or negative if the protocol does not report one.
	lives time.Duration
	// logTime is the log time that came with the reply to a read, or zero.
	logTime uint64
}

func (u *user) beginCommand(how string, command kv.Command) *commandCall {
	c := &commandCall{command: command, lives: -1}
	c.request = u.begin(how+" "+describeCommand(&command), !command.ReadOnly(), c.compare)
	return c
}

// compare is the model of the request.
func (c *commandCall) compare(t *trial) {
	var want *kv.Reply
	if c.precondition != nil {
		want = c.precondition(t)
	}
	if want == nil {
		want = new(t.do(c.command))
	}
	if c.got == nil {
		return
	}

	// The store stops decoding at a limit, and may then call the command malformed. That depends on its conditions, and on the
	// clock and the quota, which the model leaves out or adds.
	if want.Status == kv.StatusBadCommand && errors.Is(c.command.Check(), kv.ErrTooLarge) {
		want.Status = kv.StatusTooLarge
	}
	if want.Status == kv.StatusTooLarge && c.got.Status == kv.StatusBadCommand && c.command.Check() != nil {
		return
	}

	if want.Status == kv.StatusOK && want.Deadline != 0 && c.lives >= 0 {
		t.checkTimeLeft(*want, c.lives, time.Millisecond)
	} else {
		t.require(c.lives <= 0 || want.Deadline != 0, "the key has no deadline")
	}
	if c.logTime != 0 {
		t.checkLogTime(c.logTime)
	}
	if c.project != nil {
		c.project(want)
	}
	if !bytes.Equal(kv.AppendReply(nil, want), kv.AppendReply(nil, c.got)) {
		t.require(false, "the reply would be %s", describeReply(want))
	}
}

// reply finishes an attempt to which the store has replied. It returns the reply as text if that is the request's result.
func (c *commandCall) reply(got *kv.Reply) (result string) {
	outcome := acknowledged
	switch {
	case got.Status.Unknown():
		outcome = unknown
	case got.Status == kv.StatusSerialReused:
		c.checkSerialReused()
		outcome = refused
	case got.Status == kv.StatusFull:
		c.quotaBytes = len(kv.AppendCommand(nil, &c.command)) + (1+len(c.command.Writes))*kv.KeyOverheadBytes
		outcome = refused
	case c.got == nil:
		c.got = got
	}

	text := describeReply(got)
	c.finish(outcome, text)
	if outcome != acknowledged {
		return ""
	}
	return text
}

// failed finishes an attempt with an error of the Go client.
func (r *request) failed(err error) { r.finish(caller.OfError(err), err.Error()) }

func describeCommand(c *kv.Command) string {
	text := fmt.Sprintf("%v %.20q", c.Op, c.Key)
	switch c.Op {
	case kv.OpGet, kv.OpDelete:
	case kv.OpScan, kv.OpScanPrefix, kv.OpDeleteRange:
		text += fmt.Sprintf(" end=%.20q limit=%d reverse=%t", c.End, c.Limit, c.Reverse)
	case kv.OpTxn:
		text = fmt.Sprintf("txn reads=%d", len(c.Reads))
		for _, condition := range c.Conditions {
			text += fmt.Sprintf(" if(%v %.20q %d)", condition.Kind, condition.Key, condition.Version)
		}
		for _, w := range c.Writes {
			text += fmt.Sprintf(" (%v %.20q %.20q delta=%d ttl=%d)", w.Op, w.Key, w.Value, w.Delta, w.TTL)
		}
	default:
		text += fmt.Sprintf(" %.20q delta=%d version=%d ttl=%d", c.Value, c.Delta, c.Version, c.TTL)
	}
	return text
}

func describeReply(r *kv.Reply) string {
	text := fmt.Sprintf("%v %.30q version=%d number=%d count=%d failed=%d deadline=%d more=%t", r.Status, r.Value, r.Version,
		r.Number, r.Count, r.Failed, r.Deadline, r.More)
	for _, item := range r.Items[:min(len(r.Items), 6)] {
		text += fmt.Sprintf(" (%.20q=%.20q version=%d)", item.Key, item.Value, item.Version)
	}
	return text
}
