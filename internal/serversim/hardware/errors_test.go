package hardware

import (
	"math/rand/v2"
	"slices"
	"syscall"
	"testing"
)

func injected(seed uint64, f Failure) (p *Process, end func()) {
	in := NewInjector(rand.New(rand.NewPCG(seed, 0)), func(string) {})
	return New(Options{Injector: in}).Start("/data"), in.Begin(f)
}

func TestRareCallSiteFailsAboutAsOftenAsABusyOne(t *testing.T) {
	var busy, rare int
	for seed := range uint64(200) {
		p, _ := injected(seed, Failure{Err: syscall.EIO, Extent: OtherSites, Odds: 4})
		for range 100 {
			if p.MakeDir("/data/a") != nil {
				busy++
			}
		}
		if p.MakeDir("/data/a") != nil {
			rare++
		}
	}
	if rare == 0 || busy < rare || busy > 3*rare {
		t.Errorf("the busy site has failed %d times, and the rare one %d times", busy, rare)
	}
}

func TestExtentOfAFailure(t *testing.T) {
	for extent, want := range map[Extent][]bool{
		Once:        {true, false, false, false, false},
		SameSite:    {true, true, false, false, false},
		WholeVolume: {true, true, true, false, false},
	} {
		p, end := injected(1, Failure{Volume: IsSnapshot, Err: syscall.EIO, Extent: extent, Odds: 1})
		var got []bool
		for range 2 {
			got = append(got, p.MakeDir("/data/snapshots") != nil)
		}
		got = append(got, p.MakeDir("/data/snapshots") != nil, p.MakeDir("/data/log") != nil)
		end()
		got = append(got, p.MakeDir("/data/snapshots") != nil)
		if !slices.Equal(got, want) {
			t.Errorf("extent %d: the operations fail as in %v, want %v", extent, got, want)
		}
	}
}
