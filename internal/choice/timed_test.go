package choice

import (
	"slices"
	"testing"
)

// decideAt makes two decisions of one stream at each of the times, and returns them.
func decideAt(s *Source, times ...uint64) (values [][2]int) {
	var now uint64
	s.SetClock(&now)
	st := s.Stream("link", 0, 0)
	for _, now = range times {
		values = append(values, [2]int{s.Choose(st, AlternativesMax), s.Choose(st, AlternativesMax)})
	}
	return values
}

func TestReplayByTime(t *testing.T) {
	recorded := NewRecording(1)
	recorded.KeepTimes()
	v := decideAt(recorded, 0, 100, 200, 300)

	for name, c := range map[string]struct {
		times []uint64
		want  [][2]int
	}{
		"the same times":     {[]uint64{0, 100, 200, 300}, v},
		"a little off":       {[]uint64{7, 93, 240, 900}, v},
		"a turn is missing":  {[]uint64{0, 200, 300}, [][2]int{v[0], v[2], v[3]}},
		"a turn is inserted": {[]uint64{0, 100, 110, 200}, [][2]int{v[0], v[1], {}, v[2]}},
	} {
		replay := ReplayByTime(recorded.Tape(), recorded.Times())
		if got := decideAt(replay, c.times...); !slices.Equal(got, c.want) {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
		if got := decideAt(Replay(replay.Tape()), c.times...); !slices.Equal(got, c.want) {
			t.Errorf("%s: the resulting tape gives %d, want %d", name, got, c.want)
		}
	}
}

func TestReplayByTimeIgnoresAChangedDecision(t *testing.T) {
	recorded := NewRecording(1)
	recorded.KeepTimes()
	if v := decideAt(recorded, 5); v[0][0] < 2 {
		t.Fatalf("the seed gives %d", v)
	}

	replay, now := ReplayByTime(recorded.Tape(), recorded.Times()), uint64(5)
	replay.SetClock(&now)
	if got := replay.Choose(replay.Stream("link", 0, 0), 2); got != 0 {
		t.Errorf("a decision with other alternatives is %d", got)
	}
}
