package server

import (
	"errors"
	"fmt"
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
)

func TestInvalidFoundersLeaveTheDirectoryUsable(t *testing.T) {
	t.Parallel()
	var tooMany []core.ReplicaID
	for id := range core.ReplicaID(confchange.VotersMax + 1) {
		tooMany = append(tooMany, id+1)
	}

	for _, ids := range [][]core.ReplicaID{tooMany, {1, 2, 2}, {0, 1}, {1, confchange.IDMax + 1}} {
		inLab(t, func(l *lab) {
			s, err := Start(l.config(1, func(c *Config) {
				c.Founding = nil
				for _, id := range ids {
					c.Founding = append(c.Founding, core.Member{ID: id, Address: fmt.Sprint(id)})
				}
			}))
			if err == nil {
				l.must(s.Close())
			}
			if !errors.Is(err, confchange.ErrInvalid) {
				l.t.Errorf("with the founders %v, the start ends with %v", ids, err)
			}

			l.submit(l.start(1, foundedBy(1)), put("k", "v"))
		})
	}
}
