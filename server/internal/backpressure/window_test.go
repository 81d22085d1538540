package backpressure

import (
	"math/rand/v2"
	"testing"
	"time"
)

// groupDisk commits whatever is in flight as one group.
type groupDisk struct {
	window Window
	now    time.Duration
	sync   time.Duration
	rate   uint64 // bytes per second
}

// commit sends as much of offered as the window allows, and returns that size and the time that it takes to write.
func (d *groupDisk) commit(offered uint64) (bytes uint64, transfer time.Duration) {
	const command = 4 << 10
	room := d.window.Room(d.now, 0, 0)
	for room.Open() && room.pending < offered {
		room.pending += command
	}

	transfer = time.Duration(room.pending) * time.Second / time.Duration(d.rate)
	d.now += d.sync + transfer
	d.window.NoteCommit(d.now, Flight{Ahead: room.pending - command, Bytes: command}, d.sync+transfer)
	return room.pending, transfer
}

func TestWindowSettlesAtTheBandwidth(t *testing.T) {
	for _, sync := range []time.Duration{time.Millisecond, 100 * time.Millisecond, time.Second} {
		for _, rate := range []uint64{1 << 20, 100 << 20} {
			d := groupDisk{sync: sync, rate: rate}
			var transfer time.Duration
			for i := range 200 {
				_, took := d.commit(10 * rate)
				if i >= 100 {
					transfer += took / 100
				}
			}
			if transfer < sync || transfer > 2*sync+time.Second {
				t.Errorf("with syncs of %v at %d bytes/s, the window takes %v to write", sync, rate, transfer)
			}
		}
	}
}

func TestWindowIsOpenForABurstAndAfterSyncsSlowDown(t *testing.T) {
	const offered = 4 << 20
	d := groupDisk{sync: time.Millisecond, rate: 1 << 40}
	d.commit(1)
	if bytes, _ := d.commit(offered); bytes < offered {
		t.Errorf("of a burst, %d bytes are sent", bytes)
	}

	d.sync = 400 * time.Millisecond
	for range 20 {
		d.commit(offered)
	}
	if bytes, _ := d.commit(offered); bytes < offered {
		t.Errorf("with slow syncs, %d bytes are sent", bytes)
	}
}

func TestOnlyAQueueMakesShortDeadlinesLate(t *testing.T) {
	const left = 1500 * time.Millisecond
	for light, want := range map[time.Duration]bool{time.Second: true, time.Millisecond: false} {
		var w Window
		w.NoteCommit(0, Flight{Bytes: 100}, light)
		w.NoteCommit(0, Flight{Ahead: windowBytesMin, Bytes: 100}, time.Second)

		first, second := w.Room(0, 0, time.Second), w.Room(0, 100, time.Second)
		if !first.InTime(left) || second.InTime(left) != want {
			t.Errorf("if a lone commit takes %v, commands are in time: %v, %v", light, first.InTime(left), second.InTime(left))
		}
	}
}

func TestQuickCommitDoesNotFillASaturatedWindowWithLateCommands(t *testing.T) {
	// A single slow commit may have been a stall.
	for slowCommits, want := range map[int]bool{1: true, 2: false} {
		d := groupDisk{sync: 100 * ms, rate: 2 << 20}
		d.commit(1)
		for range slowCommits {
			d.now += time.Second
			d.window.NoteCommit(d.now, Flight{Ahead: 2 << 20}, time.Second)
		}
		d.commit(1)

		room := d.window.Room(d.now, 600<<10, d.sync)
		if got := room.InTime(300 * ms); got != want || !room.InTime(time.Second) {
			t.Errorf("after %d slow commits, 300 ms are enough: %v, and a second: %v", slowCommits, got, room.InTime(time.Second))
		}
	}
}

// stall gives a window consecutive slow commits, of 250 ms each.
func stall(w Window, commits time.Duration) Window {
	for i := range commits {
		w.NoteCommit((i+1)*250*ms, Flight{Ahead: 800 << 10}, 250*ms)
	}
	return w
}

func TestOneStallIsNoSaturation(t *testing.T) {
	for _, start := range []Window{{}, SlowStart(0)} {
		for commits, want := range map[time.Duration]bool{1: true, 2: false} {
			w := stall(start, commits)
			if room := w.Room(time.Second, 800<<10, 10*ms); room.InTime(100*ms) != want {
				t.Errorf("after %d slow commits of %+v, a command is in time: %v", commits, start, !want)
			}
		}
	}
}

func TestLongerLatencyEndsSaturation(t *testing.T) {
	w := stall(Window{}, 2)
	w.NoteCommit(time.Second, Flight{Bytes: 1}, 250*ms)
	if room := w.Room(time.Second, 800<<10, 250*ms); !room.InTime(500 * ms) {
		t.Error("a command with the time for two commits is late")
	}
}

func TestWindowClosesBeforeItsFirstSlowCommitEnds(t *testing.T) {
	var w Window
	w.NoteCommit(0, Flight{Bytes: 100}, 50*ms)
	w.NoteCommit(0, Flight{Ahead: windowBytesMin, Bytes: 100}, 150*ms)
	for commit, want := range map[time.Duration]bool{250 * ms: true, 500 * ms: false} {
		if room := w.Room(commit, 2<<20, commit); room.Open() != want {
			t.Errorf("after %v of a commit, the window is open: %v", commit, room.Open())
		}
	}
}

// A pipe has no limit of bandwidth, and commits its commands in order.
type pipe struct {
	window   Window
	inFlight []sentCommand
	pending  uint64
}

type sentCommand struct {
	Flight
	sent, due time.Duration
}

// step commits what is due, and then sends as many of the waiting commands as the window allows. It returns how many still wait.
func (p *pipe) step(now, latency time.Duration, waiting int, commandBytes uint64) int {
	var last sentCommand
	for len(p.inFlight) > 0 && p.inFlight[0].due <= now {
		last = p.inFlight[0]
		p.inFlight = p.inFlight[1:]
		p.pending -= last.Bytes
	}
	if last.Bytes != 0 {
		p.window.NoteCommit(now, last.Flight, now-last.sent)
	}

	for ; waiting > 0; waiting-- {
		room := p.window.Room(now, p.pending, 0)
		if !room.Open() {
			break
		}
		p.inFlight = append(p.inFlight, sentCommand{Flight{p.pending, commandBytes}, now, now + latency})
		p.pending += commandBytes
	}
	return waiting
}

// Whatever the load, the window must soon stop holding commands back after the latency has changed.
func TestLatencyIsNotOverload(t *testing.T) {
	const step, phase = 10 * time.Millisecond, 40 * time.Second
	for seed := range uint64(300) {
		r := rand.New(rand.NewPCG(seed, 0))
		commandBytes := uint64(1<<10) << r.IntN(11)
		interval := step << r.IntN(6)
		burst := 1 << r.IntN(6)

		var p pipe
		var now time.Duration
		waiting := 0
		for range 3 {
			latency := time.Duration(1+r.IntN(1<<r.IntN(8))) * step
			var held time.Duration
			for end := now + phase; now < end; now += step {
				if now%interval == 0 {
					waiting += burst
				}
				waiting = p.step(now, latency, waiting, commandBytes)
				if waiting > 0 {
					held += step
				}
			}

			if held > 6*latency {
				t.Errorf("seed %d: with %d commands of %d bytes every %v and a latency of %v, the window is closed for %v",
					seed, burst, commandBytes, interval, latency, held)
				break
			}
		}
	}
}
