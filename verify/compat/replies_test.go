package compat

import (
	"crypto/sha256"
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/kv"
)

// The sums were computed by commit 3456f39, built with Go 1.26. A store of every later build, with any Go release, must
// have the same replies, digests and snapshot at each cluster version, or they could not share a cluster.
func TestStoreAgreesWithRelease(t *testing.T) {
	texts := []string{"", "a", "A", "a\x00", "\xff", "\xed\xa0\x80", "<&>\u2028", "ǅ", "0", "-0", "+1", "01", "1.0", "1e3", "1_0",
		" 1", "٣", "9223372036854775807", "-9223372036854775808", "9223372036854775808", strings.Repeat("long", 300)}
	deltas := []int64{0, 1, -1, math.MaxInt64, math.MinInt64}
	for version, want := range map[uint32]string{
		1: "65a44c1c76b2271ed1fa8d91", 2: "abc9c67b17062062b00aeb28",
		3: "16c582e85bbb45e69f0215b5", 4: "236d5785303ec1f141cc7541",
	} {
		m, sum := kv.New(kv.DefaultLimits()), sha256.New()
		if version > 1 {
			m.Apply(1, 0, m.UpgradeCommand(version, 7), nil)
		}
		source := rand.NewPCG(uint64(version), 0) // Its output is specified, unlike that of a Rand.
		below := func(n int) int { return int(source.Uint64() % uint64(n)) }
		text := func() []byte { return []byte(texts[below(len(texts))]) }
		for index := uint64(2); index < 3000; index++ {
			key, value, end, delta := text(), text(), text(), deltas[below(len(deltas))]
			commands := []kv.Command{
				{Op: kv.OpGet, Key: key}, {Op: kv.OpPut, Key: key, Value: value}, {Op: kv.OpPut, Key: key, Value: value, TTL: 9},
				{Op: kv.OpDelete, Key: key}, {Op: kv.OpAppend, Key: key, Value: value}, {Op: kv.OpIncrement, Key: key, Delta: delta},
				{Op: kv.OpPutIfAbsent, Key: key, Value: value}, {Op: kv.OpScan, Key: key, End: end}, {Op: kv.OpScanPrefix, Key: key},
				{Op: kv.OpDeleteRange, Key: key, End: end}, {Op: kv.OpRegister}, {Op: kv.OpTxn, Reads: [][]byte{key, end}},
			}
			reply := m.Apply(index, index, kv.AppendCommand(nil, &commands[below(len(commands))]), nil)
			fmt.Fprintf(sum, "%x %x\n", reply, m.Digest())
		}
		if _, err := m.Snapshot().WriteTo(sum); err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprintf("%.12x", sum.Sum(nil)); got != want {
			t.Errorf("version %d: got %s, want %s", version, got, want)
		}
	}
}
