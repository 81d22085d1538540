package calls

import "bytes"

// A retry is a repeated command, with the reply to that repeat.
type retry struct{ command, reply string }

// noteRetry asks the model whether the reply to a repeat would have been right when the command took effect.
func (r *Run) noteRetry(c *replica, command, reply []byte) {
	at, found := r.executed[string(command)]
	if !found || bytes.Equal(reply, r.results[at].reply) {
		return
	}

	ok := false
	r.call(c, methodModel, command, func() {
		// The model need not understand a reply that no client receives.
		_ = protect(func() { _, ok, _ = stepModel(r.model, r.results[at-1].model, r.results[at].time, command, reply) })
	})
	if !ok {
		r.wrongRetries[retry{string(command), string(reply)}] = r.results[at].reply
	}
}

// WrongRetry reports whether a repeat of command has had this reply, and the model rejects it. That is a failure only if
// a client receives the reply: a copy that arrives after its client has moved on may be answered in any way.
// first is the reply of the copy that took effect.
func (r *Run) WrongRetry(command, reply []byte) (first []byte, wrong bool) {
	first, wrong = r.wrongRetries[retry{string(command), string(reply)}]
	return first, wrong && reply != nil
}
