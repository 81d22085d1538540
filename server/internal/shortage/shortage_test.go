package shortage

import (
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/seaworthy-raft/seaworthy/vfs"
)

func TestGateFollowsTheFreeSpace(t *testing.T) {
	const size = 50 << 20
	for what, c := range map[string]struct {
		free  []int64 // in each second
		pause time.Duration
	}{
		"nothing is freed":                     {[]int64{size / 2}, fullPauseMin},
		"an operator frees some space":         {[]int64{1, 1, 1, size / 2}, 4 * time.Second},
		"the volume cannot be measured":        {[]int64{0}, fullPauseMin},
		"space was freed at once, or is quota": {[]int64{1 << 30}, pauseMin},
	} {
		synctest.Test(t, func(t *testing.T) {
			var g Gate
			g.Begin()
			g.Starve()
			g.Close(size)
			begin := time.Now()
			g.NoteFree(1, begin) // the transfer's file was still there

			for i := 0; !g.IsOpen(); i++ {
				time.Sleep(time.Second)
				g.NoteFree(c.free[min(i, len(c.free)-1)], time.Now())
			}
			if pause := time.Since(begin); pause != c.pause {
				t.Errorf("%s: the pause takes %v, want %v", what, pause, c.pause)
			}
		})
	}
}

func TestGateForgetsItsFailuresOnceTheReplicaHasCaughtUp(t *testing.T) {
	var g Gate
	for round := range 2 {
		first, second := g.Close(1), g.Close(1)
		if first != pauseMin || second != 2*pauseMin {
			t.Errorf("in round %d, the pauses take %v and %v", round, first, second)
		}
		g.Reset()
	}
}

func TestCloseDoesNotLogTheEndOfAShortage(t *testing.T) {
	var log strings.Builder
	closed := make(chan struct{})
	close(closed)
	d := Dir{Shortages: &Tracker{Logger: slog.New(slog.NewTextHandler(&log, nil))}, Closed: closed}
	d.Started.Store(true)

	if err := d.Retry(func() error { return vfs.ErrFull }); !errors.Is(err, vfs.ErrFull) {
		t.Errorf("the error is %v, want ErrFull", err)
	}
	if got := log.String(); !strings.Contains(got, "the disk is full") || strings.Contains(got, "free space again") {
		t.Errorf("the log has %q, want only the start of the shortage", got)
	}
}

func TestOnlySuccessLogsTheEndOfAShortage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, second := range []error{nil, errors.New("input/output error")} {
			var log strings.Builder
			d := Dir{Shortages: &Tracker{Logger: slog.New(slog.NewTextHandler(&log, nil))}}
			d.Started.Store(true)

			next := vfs.ErrFull
			err := d.Retry(func() (err error) {
				err, next = next, second
				return err
			})
			if err != second || d.Shortages.Any() || strings.Contains(log.String(), "free space again") != (second == nil) {
				t.Errorf("after %v, the error is %v, the shortage lasts: %t, and the log has %q", second, err, d.Shortages.Any(), &log)
			}
		}
	})
}
