package serverenv

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
)

func TestSharesStayWithinTheBudgets(t *testing.T) {
	s := &Seat{Budgets: NewBudgets(1 << 30)}
	for groups := 1; groups <= 1000; groups++ {
		s.Budgets.Divide(groups)
		n := uint64(groups)
		if s.LogMemory(160<<20)*n > 1<<30 || s.LogOnDisk(64<<20)*n > 4<<30 || s.Queue(32<<20)*groups > 16*32<<20 {
			t.Fatalf("%d groups exceed a budget", groups)
		}
		if groups <= 4 && (s.LogMemory(160<<20) != 160<<20 || s.LogOnDisk(64<<20) != 64<<20 || s.Queue(32<<20) != 32<<20) {
			t.Fatalf("%d groups get less than a server", groups)
		}
	}
}

func TestStuckSavesLoseTheirTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, begin := &Seat{Budgets: NewBudgets(0)}, time.Now()
		for range SnapshotsMax {
			defer s.AwaitSave(nil)()
		}
		s.AwaitSave(nil)()
		if time.Since(begin) != saveLease {
			t.Errorf("a save has waited for %v", time.Since(begin))
		}
	})
}

func TestGroupsShareTheirReadRounds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		budgets, epoch := NewBudgets(0), time.Now()
		time.Sleep(time.Hour) // an idle host saves up no more than the burst

		taken := 0
		for range 1000 {
			for range 50 {
				if s := (&Seat{Budgets: budgets, Epoch: epoch}); s.TakeReadRound() {
					taken++
				}
			}
			time.Sleep(time.Millisecond)
		}
		if taken < 4000 || taken > 4032 {
			t.Errorf("the groups begin %d rounds in a second, want 4,000 and a burst of up to 32", taken)
		}
	})
}

func TestTransfersTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &Seat{Budgets: NewBudgets(0), Replica: twoHosts{}}
		expect := func(want bool, to core.ReplicaID, offset, size uint64) {
			t.Helper()
			chunk := &core.InstallSnapshot{Snapshot: core.Snapshot{Size: size}, Offset: offset, Length: 1}
			if got := s.Withholds(&core.Message{Kind: core.KindInstallSnapshot, To: to, InstallSnapshot: chunk}); got != want {
				t.Errorf("byte %d for replica %d: withheld is %t", offset, to, got)
			}
		}
		for to := range core.ReplicaID(SnapshotsMax) {
			expect(false, to, 0, 3)
		}
		expect(true, 10, 0, 3)
		expect(false, elsewhere, 0, 3)
		expect(false, 11, 0, 1) // one chunk
		expect(false, 0, 2, 3)  // the last chunk
		expect(false, 10, 0, 3)
		time.Sleep(sendLease - 1)
		expect(false, 1, 0, 3) // no progress
		for _, to := range []core.ReplicaID{2, 3, 10} {
			expect(false, to, 1, 3)
		}
		time.Sleep(time.Nanosecond)
		expect(false, 12, 0, 3)
		expect(true, 1, 0, 3)
	})
}

// twoHosts is a replica whose peers share a host, except for the one with the ID elsewhere.
type twoHosts struct{ Replica }

const elsewhere = 99

func (twoHosts) View() View {
	return View{Latest: &core.Configuration{Members: []core.Member{{ID: elsewhere, Address: "elsewhere"}}}}
}
