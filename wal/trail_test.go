package wal

import (
	"math/rand/v2"
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
)

// A trail is a slice that never moves.
func TestTrail(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	var have trail
	var want []position
	var p position
	for range testsize.Pick(4_000, 20_000) {
		switch n := r.IntN(2 * trailPage); r.IntN(4) {
		case 0:
			n = min(n, len(want))
			have.drop(n)
			want = want[n:]
		case 1:
			n = len(want) - min(n, len(want))
			have.keep(n)
			want = want[:n]
		default:
			for range n {
				p.Index, p.digest = p.Index+1, r.Uint64()
				switch r.IntN(50) {
				case 0:
					p.Term++
				case 1:
					p.time++
				case 2:
					p.Index = core.Index(r.Uint64())
				}
				have.add(p)
				want = append(want, p)
			}
		}
		if have.count != len(want) {
			t.Fatalf("%d positions, want %d", have.count, len(want))
		}
		for i := range want {
			if have.at(i) != want[i] {
				t.Fatalf("position %d is wrong", i)
			}
		}
		if most := len(want)/5 + 10; len(have.runs) > most {
			t.Fatalf("%d runs for %d positions", len(have.runs), len(want))
		}
		if most := (len(want)+trailPage-2)/trailPage + 1; len(have.pages) > most {
			t.Fatalf("%d pages for %d positions", len(have.pages), len(want))
		}
	}
}
