package worker

import (
	"reflect"
	"testing"
)

func TestAHuntHasEveryLongPlanAmongItsShortOnes(t *testing.T) {
	var long, repeated, sessions uint64
	for seed := uint64(1); seed <= 400; seed++ {
		want := Selection{Short: true}.Draw(seed)
		p := Selection{}.Draw(seed)
		if p.Sessions {
			sessions++
			want = Selection{Sessions: true}.Draw(seed)
		} else if p.Short == "" {
			long++
			want = Selection{Long: true}.Draw(long)
			want.Seed = seed
			if seed%20 == 0 {
				repeated++
			}
		}
		if err := p.Check(); err != nil || !reflect.DeepEqual(p, want) {
			t.Fatalf("seed %d has the plan %+v (%v), want %+v", seed, p, err, want)
		}
	}
	if long != 40 || repeated != 2 || sessions != 7 { // three of the ten multiples of 37 have long runs
		t.Errorf("400 seeds have %d long runs, of which a hunt repeats %d, and %d with sessions", long, repeated, sessions)
	}
}
