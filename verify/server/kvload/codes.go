package kvload

import (
	"errors"
	"slices"
	"strings"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/respclient"
	"github.com/seaworthy-raft/seaworthy/kv"
)

// The checks tell errors apart by their codes. A message is for people, and one condition may have several.

// quotaCode is the error code of HTTP for a write that does not fit the quota.
const quotaCode = "quota_exceeded"

// blamesQuota reports whether an error of the Go client says that a write does not fit the quota.
func blamesQuota(err error) bool {
	refusal, _ := errors.AsType[*client.Error](err)
	failure, _ := errors.AsType[*client.StatusError](err)
	return (refusal != nil && refusal.Code == quotaCode) || (failure != nil && failure.Status == kv.StatusFull)
}

// A redisCode is the first word of a Redis error.
type redisCode string

const (
	redisQuota redisCode = "OOM"
	// redisGeneric blames the command itself. All other codes describe the cluster or the connection.
	redisGeneric redisCode = "ERR"
)

// redisCodes returns the codes of the errors in a reply, which has several if it is that of EXEC. No value in the reply
// may contain a space.
func redisCodes(reply string) (codes []redisCode) {
	for word := range strings.FieldsSeq(reply) {
		if code, ok := strings.CutPrefix(word, "-"); ok {
			codes = append(codes, redisCode(code))
		}
	}
	return codes
}

// redisBudget is the limit on the memory that all Redis clients of a replica share.
const redisBudget = "kvserver/internal/redisapi.budgetBytes"

// mayAnswerValidCommand reports whether a reply is a failure that a small, valid Redis command may meet in a plan.
func mayAnswerValidCommand(p *plan.Plan, reply string) bool {
	codes := redisCodes(reply)
	switch {
	case reply == respclient.Lost, slices.Contains(codes, redisQuota):
		return true
	case slices.Contains(codes, redisGeneric): // Redis has no code for a transaction that exceeds the clients' memory
		return p.Lowers(redisBudget)
	}
	return strings.HasPrefix(reply, "-")
}
