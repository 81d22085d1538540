package powerloss

import (
	"math/rand/v2"
	"testing"
)

func TestBlocksAgreeWithABitmap(t *testing.T) {
	const blocks = 16
	r := rand.New(rand.NewPCG(1, 0))
	var b Blocks
	var allocated [blocks + 1]bool
	for range 2000 {
		const step = BlockBytes / 2
		off := r.Int64N(2*blocks) * step
		end := min(off+(1+r.Int64N(8))*step, blocks*BlockBytes)
		frees := r.IntN(2) == 0
		if frees {
			b.Free(off, end)
		} else {
			b.Allocate(off, end)
		}

		for i := range int64(blocks) {
			first, next := i*BlockBytes, (i+1)*BlockBytes
			if (frees && off <= first && next <= end) || (!frees && off < next && first < end) {
				allocated[i] = !frees
			}
		}
		for at := int64(0); at < blocks*BlockBytes; at += step {
			want := at
			for allocated[want/BlockBytes] {
				want = roundDown(want) + BlockBytes
			}
			if got := b.NextHole(at); got != want {
				t.Fatalf("with %v, the hole after %d is at %d, want %d", b.runs, at, got, want)
			}
		}
	}
}
