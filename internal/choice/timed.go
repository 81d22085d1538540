package choice

// Replay matches decisions by their number within a stream. If an edit removes one message, every later decision of that
// link applies to another message, and the rest of the run is as good as random. A replay by time matches them by when
// they were made instead, so that a change without lasting effect leaves the rest of the run as it was.

// SetClock gives s the variable that holds the current virtual time of its run.
func (s *Source) SetClock(now *uint64) { s.now = now }

// KeepTimes makes s record when each decision is made. Call it before the first one.
func (s *Source) KeepTimes() { s.keepsTimes = true }

// Times returns the time of each decision on the Tape of s, or nil without KeepTimes.
func (s *Source) Times() []uint64 { return s.times }

// ReplayByTime returns a source that reads its decisions from t, where decision i was made at times[i]. It needs
// SetClock.
//
// A turn is all that one stream decides at one instant. Each turn of the run takes the values of that stream's turn on
// the tape that is nearest in time, unless an earlier turn has taken them. Otherwise it is benign, and so is a decision
// whose number of alternatives has changed. Tape returns an ordinary tape of the resulting run.
func ReplayByTime(t *Tape, times []uint64) *Source {
	byName := make(map[Name][]turn, len(t.streams))
	for i, e := range t.entries {
		name := t.streams[e.stream]
		turns := byName[name]
		if len(turns) == 0 || turns[len(turns)-1].at != times[i] {
			turns = append(turns, turn{at: times[i]})
		}
		last := &turns[len(turns)-1]
		last.answers = append(last.answers, answer{alternatives: e.alternatives, value: e.value})
		byName[name] = turns
	}

	s := Replay(&Tape{})
	s.timed = &timedReplay{byName: byName}
	return s
}

// timedReplay is a tape, arranged for reading by stream and time.
type timedReplay struct {
	byName  map[Name][]turn
	reading []timedLine // by Stream - 1
}

type turn struct {
	at      uint64
	answers []answer
}

// timedLine is the part of one stream that is still to be read.
type timedLine struct {
	turns []turn // a turn that has been taken has no answers
	// current is the run's latest turn, with the answers that it has not used yet.
	current turn
	begun   bool
}

// recallByTime takes a decision from the tape of ReplayByTime.
func (s *Source) recallByTime(st Stream, n int) int {
	r := s.timed
	for len(r.reading) < int(st) {
		r.reading = append(r.reading, timedLine{turns: r.byName[s.names[len(r.reading)]]})
	}

	l := &r.reading[st-1]
	if now := *s.now; !l.begun || l.current.at != now {
		l.begun = true
		l.current = turn{at: now, answers: l.takeNearest(now)}
	}
	if len(l.current.answers) == 0 {
		return 0
	}

	found := l.current.answers[0]
	l.current.answers = l.current.answers[1:]
	if int(found.alternatives) != n {
		return 0
	}
	return int(found.value)
}

// takeNearest returns the answers of the turn that is nearest to now, or none if they have been taken.
func (l *timedLine) takeNearest(now uint64) []answer {
	distance := func(t turn) uint64 { return max(t.at, now) - min(t.at, now) }
	for len(l.turns) > 1 && distance(l.turns[1]) < distance(l.turns[0]) {
		l.turns = l.turns[1:]
	}
	if len(l.turns) == 0 {
		return nil
	}

	answers := l.turns[0].answers
	l.turns[0].answers = nil
	return answers
}
