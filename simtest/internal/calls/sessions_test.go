package calls

import (
	"math/rand/v2"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/session"
	"github.com/seaworthy-raft/seaworthy/internal/session/once"
)

// echo replies with the command.
type echo struct{ Machine }

func (echo) Apply(_, _ uint64, command, _ []byte) []byte { return command }

func TestLogsWithSessionsHaveMostlyNewCommandsAndSomeRetries(t *testing.T) {
	m, r := once.New(echo{}, sessionLimits), rand.New(rand.NewPCG(1, 1))
	var past []Exchange
	verdicts := map[session.Verdict]int{}
	for index := range uint64(200) {
		command := nextInSession(r, past, func() []byte { return []byte("x") })
		past = append(past, Exchange{command, m.Apply(index+1, index, command, nil)})
		if once.Parse(command).Session != 0 {
			verdict, _ := once.Outcome(past[index].Reply)
			verdicts[verdict]++
		}
	}
	if verdicts[session.Executed] < 100 || verdicts[session.Repeated] < 20 || len(executed(past)) <= verdicts[session.Executed] {
		t.Errorf("the verdicts are %v, and %d commands are executed", verdicts, len(executed(past)))
	}
}
