package backpressure

import (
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
