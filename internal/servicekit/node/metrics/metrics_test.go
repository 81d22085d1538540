package metrics

import (
	"testing"
	"time"

	dto "github.com/prometheus/client_model/go"

	"github.com/seaworthy-raft/seaworthy/server"
)

// Each duration lands in the native bucket and the classic buckets that Prometheus would choose.
func TestHistogram(t *testing.T) {
	var times server.Times
	times.Add(0, 1)
	times.Add(time.Second, 2)           // at the very end of its bucket
	times.Add(1001*time.Millisecond, 3) // in the next one
	times.Add(time.Hour, 4)
	var m dto.Metric
	if err := NewHistogram(Describe("test_seconds", "Test.", "kind"), times.Read(), time.Now(), "a").Write(&m); err != nil {
		t.Fatal(err)
	}
	h := m.Histogram
	native, at, i := map[int]int64{}, 0, 0
	var n int64
	for _, span := range h.PositiveSpan {
		at += int(span.GetOffset())
		for range span.GetLength() {
			n += h.PositiveDelta[i]
			native[at] = n
			at++
			i++
		}
	}
	if h.GetZeroCount() != 1 || native[0] != 2 || native[1] != 3 || native[25] != 4 || h.GetSampleCount() != 10 {
		t.Errorf("zero %d, others %v, in all %d", h.GetZeroCount(), native, h.GetSampleCount())
	}
	for _, b := range h.Bucket {
		want := uint64(1)
		if b.GetUpperBound() >= 1 {
			want = 3
		}
		if b.GetUpperBound() > 1 {
			want = 6
		}
		if b.GetCumulativeCount() != want {
			t.Errorf("%d up to %v s, want %d", b.GetCumulativeCount(), b.GetUpperBound(), want)
		}
	}
}
