package server

import (
	"errors"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
)

func TestSubmitWithoutAQuorumSaysThatThereIsNoLeader(t *testing.T) {
	inLab(t, func(l *lab) {
		s := l.startLedBy1()
		l.stop(2, 3)
		time.Sleep(10 * time.Second)

		_, err := s.Submit(l.within(time.Second), []byte("add"))
		refused, ok := errors.AsType[*RefusedError](err)
		if !ok || refused.Reason != core.RefusedNotLeader {
			l.t.Fatalf("Submit returns %v", err)
		}
		wantContains(l.t, err.Error(), "no leader is known")
	})
}
