package tiny

import "github.com/seaworthy-raft/seaworthy/internal/choice"

// dice make the decisions of one stream.
//
// Most streams last only for a period of a few ticks, whose number is part of their name. If the shrinker removes a fault,
// and with it some events, the decisions of later periods therefore stay where they were.
type dice struct {
	source *choice.Source
	stream choice.Stream
}

// periodTicks is the length of a period. With a stream for every tick, creating them would take a quarter of a run's time.
const periodTicks = 8

// dice returns the stream with that name for the host at a position, and for the current period.
func (c *cluster) dice(name string, position int) dice {
	return dice{c.source, c.source.Stream(name, uint64(position), c.now/periodTicks)}
}

// beginPeriod replaces the streams that are used in most ticks.
func (c *cluster) beginPeriod() {
	c.schedule = c.dice("tiny/schedule", 0)
	c.requests.dice = c.dice("tiny/request", 0)
	for i := range c.hosts {
		c.hosts[i].dice = c.dice("tiny/host", i)
	}
}

// below returns a number from 0 to n-1, for n up to choice.AlternativesMax. The benign one is 0.
func (d dice) below(n int) int {
	if n == 1 {
		return 0
	}
	return d.source.Choose(d.stream, n)
}

// chance returns true with the probability num/den. The benign result is false.
func (d dice) chance(num, den uint32) bool { return d.source.Chance(d.stream, num, den) }

// between returns a number from least to most. The benign one is least.
func (d dice) between(least, most uint64) uint64 { return d.source.ChooseRange(d.stream, least, most) }

func (d dice) pick(w *choice.Weights) int { return d.source.Pick(d.stream, w) }

// oneOf returns one of the values, of which the first is the benign one.
func oneOf[T any](d dice, values ...T) T { return values[d.below(len(values))] }
