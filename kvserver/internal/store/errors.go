package store

import (
	"strconv"

	"github.com/seaworthy-raft/seaworthy/internal/host/node"
	"github.com/seaworthy-raft/seaworthy/kv"
)

var errQuota = NewError("quota_exceeded",
	"the store has reached its quota or its share of memory; delete keys, or raise the limit")

// ReplyError converts a failed reply of the store into the error that clients see. It returns nil for success.
func ReplyError(r *kv.Reply) *Error {
	var e *Error
	switch r.Status {
	case kv.StatusOK:
		return nil
	case kv.StatusNotFound:
		e = NewError("not_found", "there is no such key")
	case kv.StatusConflict:
		e = NewError("conflict", "condition "+strconv.Itoa(int(r.Failed))+" does not hold")
		e.Version, e.Value = r.Version, kv.Text(r.Value)
	case kv.StatusNotNumber:
		e = NewError("not_a_number", "the value is not a number")
	case kv.StatusOverflow:
		e = NewError("overflow", "the sum has more than 64 bits")
	case kv.StatusTooLarge, kv.StatusReplyTooLarge:
		e = NewError("too_large", r.Status.String())
	case kv.StatusFull:
		e = NewError(errQuota.Code, errQuota.Message)
	case kv.StatusSessionUnknown:
		e = node.SessionUnknown()
	case kv.StatusSerialOld:
		e = node.SerialOld()
	default:
		e = NewError("bad_request", r.Status.String())
	}
	return e
}
