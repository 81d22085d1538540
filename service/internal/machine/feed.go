package machine

import (
	"cmp"
	"encoding/binary"
	"errors"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/core/digest"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node/watch"
)

// The streams of a service share these bounds equally. An entry counts for its JSON and batchOverhead.
const (
	// FeedBytesMax bounds the events in memory.
	FeedBytesMax = 32 << 20
	// savedBytesMax bounds the events in a snapshot, and in the record of a state with a disk.
	savedBytesMax = 1 << 20
	batchOverhead = 64
)

// Event is one event that a command has emitted.
type Event struct {
	Stream string
	Data   []byte // JSON
	Err    error  // why there is no Data
}

// Batch is the events of one entry in one stream.
type Batch struct {
	Index uint64
	JSON  string // an array, on one line
}

// lost reports whether b only marks an entry whose events cannot be encoded. Readers get the batches before it.
func (b Batch) lost() bool { return b.Index != 0 && b.JSON == "" }

func (b Batch) bytes() int { return len(b.JSON) + batchOverhead }

// Feed is what waiting clients observe: that the state may have changed, and the latest events. The state machine never
// waits for a client.
//
// It is also the machine's section of a snapshot:
//
//	uvarints: date time streams, then for each stream: len(name) name floor batches, then for each batch: index len(JSON) JSON
//
// The digest leaves out the events, of which replicas retain different amounts.
type Feed struct {
	// Changed is notified whenever the state may have changed.
	Changed *watch.Signal

	streams  []*Stream // sorted by name
	calendar calendar
}

// Stream holds the latest events of one stream.
type Stream struct {
	// Added is notified whenever Next may have a new answer.
	Added *watch.Signal

	name     string
	bytesMax int

	mu       sync.Mutex
	batches  []Batch // all that have an index above floor
	bytes    int
	floor    uint64
	restores uint64
}

// floorUnknown is the floor after a snapshot that does not know the stream. Restore is not told the snapshot's index, so
// the next entry or the next reader settles it.
const floorUnknown = math.MaxUint64

func newFeed(names []string) *Feed {
	f := &Feed{Changed: watch.NewSignal()}
	for _, name := range names {
		f.streams = append(f.streams, &Stream{Added: watch.NewSignal(), name: name, bytesMax: FeedBytesMax / len(names)})
	}
	return f
}

// Stream returns the stream with a name, or nil.
func (f *Feed) Stream(name string) *Stream {
	if i := slices.IndexFunc(f.streams, func(s *Stream) bool { return s.name == name }); i >= 0 {
		return f.streams[i]
	}
	return nil
}

func (f *Feed) publish(index uint64, events []Event) {
	for _, s := range f.streams {
		var text strings.Builder
		lost, separator := false, byte('[')
		for _, e := range events {
			if e.Stream == s.name {
				text.WriteByte(separator)
				text.Write(e.Data)
				lost, separator = lost || e.Err != nil, ','
			}
		}
		switch {
		case lost:
			s.add(Batch{Index: index})
		case text.Len() > 0:
			s.add(Batch{index, text.String() + "]"})
		default:
			s.mu.Lock()
			s.floor = min(s.floor, index-1)
			s.mu.Unlock()
		}
	}
	f.Changed.Notify()
}

func (s *Stream) add(b Batch) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.floor, s.batches, s.bytes = min(s.floor, b.Index-1), append(s.batches, b), s.bytes+b.bytes()
	for s.bytes > s.bytesMax {
		s.floor, s.bytes = s.batches[0].Index, s.bytes-s.batches[0].bytes()
		s.batches[0], s.batches = Batch{}, s.batches[1:]
	}
	s.Added.Notify()
}

func (s *Stream) reset(floor uint64, batches []Batch) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.floor, s.batches, s.bytes = floor, batches, 0
	for _, b := range batches {
		s.bytes += b.bytes()
	}
	s.restores++
	s.Added.Notify()
}

// fork drops all events, because readers may have seen others that the new history lacks.
func (f *Feed) fork(index uint64) {
	for _, s := range f.streams {
		s.reset(index, nil)
	}
}

// Settle prepares the stream for a new reader. applied returns the index of the state, and Settle passes on its results.
func (s *Stream) Settle(applied func() (uint64, error)) (uint64, error) {
	s.mu.Lock()
	before := s.restores
	s.mu.Unlock()
	index, err := applied()
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil && s.floor == floorUnknown && s.restores == before {
		s.floor = index
	}
	return index, err
}

// Next returns the first batch at or after the index from, or one with index zero if there is none yet. If events may
// have been dropped there, complete is false, and oldest is the lowest from that would do, or zero if that is unknown.
func (s *Stream) Next(from uint64) (b Batch, complete bool, oldest uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if from <= s.floor {
		return b, false, s.floor + 1
	}
	if i, _ := slices.BinarySearchFunc(s.batches, from, func(b Batch, from uint64) int { return cmp.Compare(b.Index, from) }); i < len(s.batches) {
		b = s.batches[i]
	}
	if b.lost() {
		return Batch{}, false, b.Index + 1
	}
	return b, true, 0
}

// latest returns a copy of the last batches that fit into a size and have no gap, and their floor.
func (s *Stream) latest(bytes int) (floor uint64, batches []Batch) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, b := range slices.Backward(s.batches) {
		bytes -= b.bytes()
		if bytes < 0 || b.lost() {
			return b.Index, slices.Clone(s.batches[i+1:])
		}
	}
	return s.floor, slices.Clone(s.batches)
}

// capture returns a function that appends the section as it is now. That may run later, in another goroutine.
func (f *Feed) capture() func([]byte) []byte {
	calendar, floors, batches := f.calendar, make([]uint64, len(f.streams)), make([][]Batch, len(f.streams))
	for i, s := range f.streams {
		floors[i], batches[i] = s.latest(savedBytesMax / len(f.streams))
	}
	return func(b []byte) []byte {
		number := func(x uint64) { b = binary.AppendUvarint(b, x) }
		text := func(s string) { b = append(binary.AppendUvarint(b, uint64(len(s))), s...) }
		number(uint64(calendar.date))
		number(uint64(calendar.time))
		number(uint64(len(f.streams)))
		for i, s := range f.streams {
			text(s.name)
			number(floors[i])
			number(uint64(len(batches[i])))
			for _, batch := range batches[i] {
				number(batch.Index)
				text(batch.JSON)
			}
		}
		return b
	}
}

var errFeedCorrupt = errors.New("service: the events in the snapshot or on the state's disk are corrupt")

// restore replaces the section, or resets it if b is empty. It does not retain b.
func (f *Feed) restore(b []byte) error {
	type saved struct {
		floor   uint64
		batches []Batch
	}
	d, streams := decoder{rest: b}, map[string]saved{}
	f.calendar = (calendar{})
	if len(b) > 0 {
		f.calendar = calendar{int64(d.uvarint()), time.Duration(d.uvarint())}
		for n := d.uvarint(); n > 0 && !d.failed; n-- {
			name, s := string(d.bytes()), saved{floor: d.uvarint()}
			for n, before := d.uvarint(), s.floor; n > 0 && !d.failed; n-- {
				batch := Batch{d.uvarint(), string(d.bytes())}
				d.failed = d.failed || batch.Index <= before
				s.batches, before = append(s.batches, batch), batch.Index
			}
			streams[name] = s
		}
	}
	if d.failed || len(d.rest) > 0 {
		return errFeedCorrupt
	}
	for _, s := range f.streams {
		if found, ok := streams[s.name]; ok {
			s.reset(found.floor, found.batches)
		} else {
			s.reset(floorUnknown, nil)
		}
	}
	f.Changed.Notify() // a query that it wakes runs after Restore has returned
	return nil
}

func (f *Feed) digest() uint64 {
	return digest.Word(uint64(f.calendar.date), uint64(f.calendar.time))
}
