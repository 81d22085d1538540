package kvload

import (
	"fmt"
	"testing"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/respclient"
	"github.com/seaworthy-raft/seaworthy/kv"
)

func TestRedisFailuresAreJudgedByTheirCodes(t *testing.T) {
	scarce := &plan.Plan{Dense: true, Tight: true, Limits: map[string]int64{redisBudget: 4 << 10}}
	ample := &plan.Plan{Dense: true, Tight: true}
	const overBudget = "-ERR a transaction may write 1 MiB and read 4 MiB, and all open transactions share a memory limit"

	for _, c := range []struct {
		reply             string
		ifScarce, ifAmple bool
	}{
		{overBudget, true, false},
		{"*2 +OK " + overBudget, true, false},
		{"-ERR the transaction is too large", true, false},
		{"-CLUSTERDOWN no replica leads", true, true},
		{"*2 :-1 -OOM command not allowed", true, true},
		{respclient.Lost, true, true},
		{"*2 :-1 $-ERR", false, false},
		{"+too large", false, false},
	} {
		ifScarce := mayAnswerValidCommand(scarce, c.reply)
		ifAmple := mayAnswerValidCommand(ample, c.reply)
		if ifScarce != c.ifScarce || ifAmple != c.ifAmple {
			t.Errorf("%q is allowed with a lowered budget: %t, and otherwise: %t", c.reply, ifScarce, ifAmple)
		}
	}
}

func TestQuotaIsRecognizedByItsCode(t *testing.T) {
	for err, want := range map[error]bool{
		fmt.Errorf("put: %w", &client.Error{Code: quotaCode}):       true,
		&client.StatusError{Reply: kv.Reply{Status: kv.StatusFull}}: true,
		&client.Error{Code: "busy", Message: "quota"}:               false,
		nil: false,
	} {
		if blamesQuota(err) != want {
			t.Errorf("%v: want %t", err, want)
		}
	}
}
