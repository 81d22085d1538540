package store

import (
	"strconv"

	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node"
	"github.com/seaworthy-raft/seaworthy/kv"
)

var errQuota = node.NewError("quota_exceeded",
	"the store has reached its quota or its share of memory; delete keys, or raise the limit")

// ReplyError converts a failed reply of the store into the error that clients see. It returns nil for success.
func ReplyError(r *kv.Reply) *node.Error {
	var e *node.Error
	switch r.Status {
	case kv.StatusOK:
		return nil
	case kv.StatusNotFound:
		e = node.NewError("not_found", "there is no such key")
	case kv.StatusConflict:
		e = node.NewError("conflict", "condition "+strconv.Itoa(int(r.Failed))+" does not hold")
		e.Version, e.Value = r.Version, kv.Text(r.Value)
	case kv.StatusNotNumber:
		e = node.NewError("not_a_number", "the value is not a number")
	case kv.StatusOverflow:
		e = node.NewError("overflow", "the sum has more than 64 bits")
	case kv.StatusTooLarge, kv.StatusReplyTooLarge:
		e = node.NewError("too_large", r.Status.String())
	case kv.StatusFull:
		e = node.NewError(errQuota.Code, errQuota.Message)
	case kv.StatusSessionUnknown:
		e = node.SessionUnknown()
	case kv.StatusSerialOld:
		e = node.SerialOld()
	default:
		e = node.NewError("bad_request", r.Status.String())
	}
	return e
}
