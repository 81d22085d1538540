package calls

import (
	"bytes"
	"slices"
)

const (
	// earlierReplies stands for the replies to other calls, which a host collects in the same buffer.
	earlierReplies = "given"
	// replyCapacity is enough for a short reply to be appended in place.
	replyCapacity = 64
)

// MustAppend is the rule that a method has broken if Lend reports false.
const MustAppend = "it must append its reply to its last argument, and return the result"

// Lend calls Apply or Query with a reply buffer. It returns a copy of the reply, and whether that was appended.
//
// If reuse is set, Lend then overwrites the buffer, as a host's next calls would. A host continues with the slice that
// the method returns, so that is overwritten too.
func Lend(reuse bool, method func(reply []byte) []byte) (reply []byte, appended bool) {
	buffer := append(make([]byte, 0, replyCapacity), earlierReplies...)
	result := method(buffer)
	reply, appended = bytes.CutPrefix(result, []byte(earlierReplies))
	reply = append([]byte{}, reply...)
	if reuse && appended {
		overwrite(buffer[:cap(buffer)])
		overwrite(result)
	}
	return reply, appended
}

// LendQuery is Lend for m.Query, which only borrows the query too.
func LendQuery(reuse bool, m Machine, query []byte) (reply []byte, appended bool) {
	own := bytes.Clone(query)
	reply, appended = Lend(reuse, func(reply []byte) []byte { return m.Query(own, reply) })
	if reuse {
		overwrite(own)
	}
	return reply, appended
}

func overwrite(b []byte) {
	for i := range b {
		b[i] = '#'
	}
}

// reuses reports whether the buffers of c are overwritten. Those of the reference never are, so a state machine that
// retains one differs from it.
func (r *Run) reuses(c *replica) bool { return c.id != reference && !r.intactBuffers }

// A givenCommand is a command in the log, with the copy that a state machine has received and may have retained.
type givenCommand struct{ original, own []byte }

// checkRetained fails the run if c has written into a command after applying it.
func (r *Run) checkRetained(c *replica) {
	i := slices.IndexFunc(c.given, func(g givenCommand) bool { return !bytes.Equal(g.own, g.original) })
	if i >= 0 {
		g := c.given[i]
		r.fail(c, &Failure{symptom: modifiedLater, method: r.subject.Names.Apply, input: g.original, got: bytes.Clone(g.own)})
	}
}
