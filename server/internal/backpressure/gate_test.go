package backpressure

import (
	"testing"
	"time"
)

const ms = time.Millisecond

var epoch = time.Unix(1000, 0)

// meterOf returns a meter that has seen many batches of a state machine.
func meterOf(command, overhead time.Duration) *Meter {
	m := new(Meter)
	for range 500 {
		for _, commands := range []int{10, 100} {
			m.Begin(commands, epoch)
			m.End(overhead+time.Duration(commands)*command, false)
		}
	}
	return m
}

// fill returns how many commands with a timeout the gate admits, up to 10,000.
func fill(g Gate, timeout time.Duration) (n int) {
	var deadline time.Time
	if timeout != 0 {
		deadline = g.Now.Add(timeout)
	}
	for ; n < 10000 && g.Open() && g.InTime(deadline, false); n++ {
		g.Admit(0)
	}
	return n
}

func TestGate(t *testing.T) {
	for name, c := range map[string]struct {
		meter           *Meter
		unapplied       int
		commit, timeout time.Duration
		pause           time.Duration
		want            int
	}{
		"nothing is known":           {meter: new(Meter), want: firstCommands},
		"an empty log":               {meter: meterOf(10*ms, 0), want: 20},
		"a log with work":            {meter: meterOf(10*ms, 0), unapplied: 15, want: 5},
		"very slow commands":         {meter: meterOf(time.Second, 0), want: entriesMin},
		"free commands":              {meter: meterOf(0, 0), want: 10000},
		"a slow commit":              {meter: meterOf(10*ms, 0), commit: time.Second, want: 120},
		"a pause between commits":    {meter: meterOf(10*ms, 0), pause: 500 * ms, want: 70},
		"a short timeout":            {meter: meterOf(10*ms, 0), timeout: 310 * ms, want: 11},
		"a timeout below the commit": {meter: meterOf(10*ms, 0), commit: time.Second, timeout: 500 * ms, want: 101},
		"an overhead":                {meter: meterOf(0, 200*ms), timeout: 500 * ms, want: 650},
	} {
		if got := fill(c.meter.Gate(epoch, c.unapplied, c.commit, c.pause), c.timeout); got != c.want {
			t.Errorf("with %s, %d commands are admitted, want %d", name, got, c.want)
		}
	}
}

func TestRoomForALightCaller(t *testing.T) {
	for timeout, want := range map[time.Duration]int{time.Minute: 60, 1010 * ms: 40, 100 * ms: 60} {
		g := meterOf(10*ms, 0).Gate(epoch, 0, 0, 400*ms)
		g.MakeRoom(timeout)
		if got := fill(g, 0); got != want {
			t.Errorf("beside a caller with %v, %d commands are admitted, want %d", timeout, got, want)
		}
	}
}

func TestLightCallerNeedsLittleMoreThanACommit(t *testing.T) {
	const commit = 400 * ms
	g := meterOf(ms, 0).Gate(epoch, 0, commit, 0)
	g.Room = new(Window).Room(0, 1<<20, commit)
	for left, want := range map[time.Duration][2]bool{commit: {false, false}, 600 * ms: {true, false}, time.Second: {true, true}} {
		deadline := epoch.Add(left)
		if got := [2]bool{g.InTime(deadline, true), g.InTime(deadline, false)}; got != want {
			t.Errorf("with %v left, a light and a bulk caller are in time: %v, want %v", left, got, want)
		}
	}
}

func TestBacklogFollowsTheRunningBatch(t *testing.T) {
	m := meterOf(10*ms, 0)
	m.Begin(20, epoch)
	for elapsed, want := range map[time.Duration]int{0: 0, 100 * ms: 10, 200 * ms: 20, 800 * ms: 5, time.Minute: 1} {
		if got := fill(m.Gate(epoch.Add(elapsed), 20, 0, 0), 0); got != want {
			t.Errorf("after %v, %d commands are admitted, want %d", elapsed, got, want)
		}
	}
}

func TestSmallBatchDoesNotCloseTheGateDuringALargeOne(t *testing.T) {
	m := meterOf(10*ms, 40*ms)
	m.Begin(1, epoch)
	m.End(50*ms, false)
	m.Begin(100, epoch)
	if got := fill(m.Gate(epoch.Add(time.Second), 100, 0, 0), 0); got < 15 {
		t.Errorf("near the end of the batch, %d commands are admitted", got)
	}
}

func TestOverheadIsFoundUnderALoadThatLastsFromTheStart(t *testing.T) {
	t.Run("as the first batch", func(t *testing.T) { findOverhead(t, new(Meter)) })
	t.Run("after a free batch", func(t *testing.T) {
		m := new(Meter)
		m.Begin(1, epoch)
		m.End(0, false)
		findOverhead(t, m)
	})
}

func findOverhead(t *testing.T, m *Meter) {
	commands := 0
	for range 5 {
		commands = fill(m.Gate(epoch, 0, 40*ms, 0), 0)
		m.Begin(commands, epoch)
		m.End(80*ms+time.Duration(commands)*6*ms, false)
	}
	if commands < 80 {
		t.Errorf("batches stay at %d commands", commands)
	}
}

func TestBatchesSpreadTheirOverhead(t *testing.T) {
	for overhead, want := range map[time.Duration]int{40 * ms: 680, 300 * ms: 1100} {
		m, commands := meterOf(ms, overhead), 0
		for range 10 {
			commands = fill(m.Gate(epoch, 0, 0, 0), 0)
			m.Begin(commands, epoch)
			m.End(overhead+time.Duration(commands)*ms, false)
		}
		if commands < want {
			t.Errorf("with an overhead of %v, batches stay at %d commands, want %d", overhead, commands, want)
		}
	}
}

func TestWrongOverheadAdmitsNoHugeBatch(t *testing.T) {
	m := meterOf(20*ms, 0)
	for _, commands := range []int{1, 2} {
		m.Begin(commands, epoch)
		m.End(60*ms, false)
	}
	m.Begin(30, epoch)
	if got := fill(m.Gate(epoch, 30, 0, 0), 0); got > 100 {
		t.Errorf("%d commands of 20 ms are admitted", got)
	}
}

func TestOneSlowCommandIsSoonForgotten(t *testing.T) {
	m := meterOf(0, 0)
	m.Begin(1, epoch)
	m.End(time.Second, false)
	admitted := fill(m.Gate(epoch, 0, 0, 0), 0)
	m.Begin(admitted, epoch)
	m.End(0, false)
	if after := fill(m.Gate(epoch, 0, 0, 0), 0); admitted != entriesMin || after != 10000 {
		t.Errorf("%d commands are admitted after it, and %d after those", admitted, after)
	}
}

// A checkpoint can split one command off a batch. Nearly all of its time is overhead, which says nothing about the others.
func TestTinyBatchDoesNotMakeCommandsLookFree(t *testing.T) {
	admitted := func(afterTiny bool) int {
		m := meterOf(4*ms, 40*ms)
		if afterTiny {
			m.Begin(1, epoch)
			m.End(44*ms, false)
		}
		m.Begin(90, epoch)
		return fill(m.Gate(epoch, 90, 20*ms, 0), 2*time.Second)
	}
	if usual, afterTiny := admitted(false), admitted(true); afterTiny > usual+usual/10+1 {
		t.Errorf("after a tiny batch, %d commands are admitted instead of %d", afterTiny, usual)
	}
}
