package hardware

import (
	"errors"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/seaworthy-raft/seaworthy/vfs"
)

func must[T comparable](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func TestOnlyAPowerLossDropsUnsyncedData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lost := map[bool]int{}
		for seed := range uint64(20) {
			d, powerLoss := New(Options{Seed: seed}), seed%2 == 0
			p := d.Start("/1")
			dir := must(p.OpenLog("/1/log"))
			f := must(dir.Create("f"))
			must(f.WriteAt([]byte("data"), 0))
			must(0, dir.Sync())
			p.Kill(powerLoss)
			if f.Sync() == nil {
				t.Fatal("a killed process has synced a file")
			}
			if content, _ := vfs.Contents(must(must(d.Start("/2").OpenLog("/2/log")).Open("f"))); string(content) != "data" {
				lost[powerLoss]++
			}
		}
		if lost[false] != 0 || lost[true] == 0 {
			t.Errorf("%d crashes and %d power losses have lost data", lost[false], lost[true])
		}
	})
}

func TestShortagesEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := New(Options{})
		p := d.Start("/1")
		for shortage, want := range map[Shortage]error{Full: vfs.ErrFull, FullCopyOnWrite: vfs.ErrFull, NoDescriptors: syscall.EMFILE} {
			end := d.Begin(shortage)
			during := p.ReplaceFile("/1/f", []byte("x"))
			end()
			if after := p.ReplaceFile("/1/f", []byte("x")); !errors.Is(during, want) || after != nil {
				t.Errorf("shortage %d: %v, and then %v", shortage, during, after)
			}
		}
	})
}

func TestAKilledProcessStillHasToCloseItsFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := New(Options{}).Start("/1")
		dir := must(p.OpenLog("/1/log"))
		closed := must(dir.Create("closed"))
		must(dir.Create("forgotten"))
		p.Kill(true)

		if closed.Close() == nil || dir.Close() == nil {
			t.Error("a killed process has reached its disk")
		}
		if open := p.OpenPaths(); len(open) != 1 || open[0] != "/log/forgotten" {
			t.Errorf("these are open: %v", open)
		}
	})
}

func TestOnlyTheFirstChangesFromACallSiteAreRare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		injector := NewInjector(nil, nil)
		injector.Counting = true
		p := New(Options{Injector: injector}).Start("/1")
		rare := 0
		p.Observe(func(e LogEvent) {
			if e == Rare {
				rare++
			}
		})

		for range 3 * familiarCalls {
			must(0, p.ReplaceFile("/1/busy", []byte("data")))
			_, _ = p.ReadFile("/1/busy") // only changes count
		}
		must(0, p.ReplaceFile("/1/seldom", []byte("data")))
		if rare != familiarCalls+1 {
			t.Errorf("%d changes were rare, want %d", rare, familiarCalls+1)
		}
	})
}
