package linearizability

import (
	"strconv"
	"strings"

	"github.com/seaworthy-raft/seaworthy/kv"
)

// What the pruner knows about each kind of command: what its reply shows, and what it can write.
//
// A command that changes any keys makes the store's next revision, which becomes the version of each key that it writes. The
// pruner uses the known replies to find out which unanswered command can have made which revision, and the search skips all
// other orders. To claim too much here would skip a correct order, so each function has a safe answer for a doubtful case:
//
//	function          question                                     safe answer
//	madeRevision      is the reply's version the command's own?    none: it must be exact
//	eachObservation   which keys and versions did the reply see?   fewer observations, or one without a value
//	mayWrite          can the command have written what was seen?  true
//	mustChange        would the command have changed this key?     false
//
// For example, "get x" returns "ab" with version 3. An unanswered "append b to x" may have written that, because x may have held
// "a". Neither "put x=b" nor "increment x" can have, so neither has made revision 3.
//
// The functions cover the commands that package kv has. A new one needs its own cases, because the defaults are not the safe
// answers.
//
// They also rely on what package kv puts into the field Version of a reply:
//
//	status     command                   Version
//	OK         read-only                 for a get, the key's version; never a revision that the command has made
//	OK         any other                 the revision that it has made, or 0 if it has changed no key
//	Conflict   transaction               the version of the key in condition number Failed, or 0 if that key is absent
//	Conflict   any other                 the version of the command's key, or 0 if that is absent
//
// The exception is a transaction with kv.Command.Revision, which returns the store's revision even if it has changed nothing.
// The model does not support that flag and accepts no successful reply to it, so the pruner has no correct order to lose.

// observation is a key that a reply shows to have had a certain version, just before its operation took effect.
type observation struct {
	by       OpID
	key      string
	version  uint64 // never 0, which stands for an absent key
	value    string
	hasValue bool // the reply shows the value too
}

// madeRevision reports whether the command has changed a key, so that r.Version is the revision that it made. This is the second
// row of the table of replies.
func madeRevision(c *kv.Command, r *kv.Reply) bool {
	return r.Status == kv.StatusOK && !c.ReadOnly() && r.Version != 0
}

// eachObservation calls use for each observation in the reply r to operation id, whose command is c.
func eachObservation(id OpID, c *kv.Command, r *kv.Reply, use func(observation)) {
	seeValue := func(key []byte, version uint64, value []byte) {
		if version != 0 {
			use(observation{by: id, key: string(key), version: version, value: string(value), hasValue: true})
		}
	}
	seeVersion := func(key []byte, version uint64) {
		if version != 0 {
			use(observation{by: id, key: string(key), version: version})
		}
	}

	// The items of a scan, or the reads of a transaction, which precede its writes.
	for i := range r.Items {
		seeValue(r.Items[i].Key, r.Items[i].Version, r.Items[i].Value)
	}

	switch r.Status {
	case kv.StatusOK:
		switch c.Op {
		case kv.OpGet:
			seeValue(c.Key, r.Version, r.Value)
		case kv.OpCompareAndSet:
			// The comparison has succeeded, so the key had the version that the command names.
			seeVersion(c.Key, c.Version)
		case kv.OpTxn:
			// Likewise, all conditions have held.
			for i := range c.Conditions {
				if cond := &c.Conditions[i]; cond.Kind == kv.ConditionVersion {
					seeVersion(cond.Key, cond.Version)
				}
			}
		}

	case kv.StatusConflict:
		// The reply describes the key whose condition has failed.
		switch c.Op {
		case kv.OpExpire:
			seeVersion(c.Key, r.Version) // this reply omits the value
		case kv.OpTxn:
			if int(r.Failed) < len(c.Conditions) {
				seeValue(c.Conditions[r.Failed].Key, r.Version, r.Value)
			}
		default:
			// A compare-and-set or a put-if-absent returns what the key holds.
			seeValue(c.Key, r.Version, r.Value)
		}
	}
}

// mayWrite reports whether there is a state in which c writes the observed key, and leaves it with the observed value (rule 3
// of the pruner).
func mayWrite(c *kv.Command, o observation) bool {
	if c.Op != kv.OpTxn {
		return string(c.Key) == o.key && mayLeaveValue(c.Op, c.Value, o)
	}

	// Only the result of a transaction's last write to the key can be observed.
	for i := len(c.Writes) - 1; i >= 0; i-- {
		if w := &c.Writes[i]; string(w.Key) == o.key {
			return mayLeaveValue(w.Op, w.Value, o)
		}
	}
	return false
}

// mayLeaveValue reports whether a write of kind op, with the given operand, can leave its key with the observed value.
func mayLeaveValue(op kv.Op, operand []byte, o observation) bool {
	switch op {
	case kv.OpPut, kv.OpCompareAndSet, kv.OpPutIfAbsent:
		return !o.hasValue || o.value == string(operand)
	case kv.OpAppend:
		return !o.hasValue || strings.HasSuffix(o.value, string(operand))
	case kv.OpIncrement:
		_, err := strconv.ParseInt(o.value, 10, 64)
		return !o.hasValue || err == nil
	case kv.OpExpire:
		// It gives the key a new deadline and a new version, and keeps the value, whatever that is.
		return true
	}
	// A deletion leaves nothing to observe, and the other commands write nothing.
	return false
}

// mustChange reports whether c is certain to change key, given that c makes a revision, and that key exists and has not expired
// at the log time of c (rule 4 of the pruner).
func mustChange(c *kv.Command, key string) bool {
	switch c.Op {
	case kv.OpTxn:
		// A transaction that makes a revision performs all its writes, but it skips an expire whose condition does not hold.
		for i := range c.Writes {
			w := &c.Writes[i]
			maySkip := w.Op == kv.OpExpire && w.When != kv.ExpireAlways
			if string(w.Key) == key && !maySkip {
				return true
			}
		}
		return false
	case kv.OpDeleteRange:
		// The range excludes End, and an empty End means no bound.
		return key >= string(c.Key) && (len(c.End) == 0 || key < string(c.End))
	}
	// Any other command has at most one key, and makes a revision only by changing it.
	return string(c.Key) == key
}
