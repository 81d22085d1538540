package bolt

import (
	"bytes"
	"encoding/binary"
	"slices"
	"sort"

	"github.com/seaworthy-raft/seaworthy/kv"
)

// Each key is stored under the generation of its range, as uvarint(generation) followed by the key. Deleting a range
// gives it a new generation, in which it has no keys. The old keys become garbage that no lookup or cursor ever meets.
//
//	spans    | from "": 0 | from "c": 7 | from "k": 0 |     after deleting "c" to "k"
//	file     0a 0b [0c 0d 0j] 0k 0z 7e                      "e" was written afterwards

// span says that the keys from start to the start of the next span are stored under generation.
type span struct {
	start      []byte
	generation uint64
}

// spans are in order, and the first starts at the empty key. They are immutable, so views can share them.
type spans []span

// lastKey is greater than every key and every bound of a range.
var lastKey = bytes.Repeat([]byte{0xff}, kv.EngineKeyBytesMax+2)

// stored returns the name of a key in the file.
func stored(generation uint64, key []byte) []byte {
	return append(binary.AppendUvarint(make([]byte, 0, len(key)+binary.MaxVarintLen32), generation), key...)
}

// find returns the position of the span that holds key.
func (s spans) find(key []byte) int {
	return sort.Search(len(s), func(i int) bool { return bytes.Compare(s[i].start, key) > 0 }) - 1
}

func (s spans) generation(key []byte) uint64 { return s[s.find(key)].generation }

// locate returns the current name of a key in the file.
func (s spans) locate(key []byte) []byte { return stored(s.generation(key), key) }

// clip returns the part of a range that lies in the span at position i.
func (s spans) clip(i int, from, end []byte) (lower, upper []byte) {
	if bytes.Compare(from, s[i].start) < 0 {
		from = s[i].start
	}
	if i+1 < len(s) && bytes.Compare(s[i+1].start, end) < 0 {
		end = s[i+1].start
	}
	return from, end
}

// extent is a range of names in the file, all of one generation. The first prefix bytes of each are the generation.
type extent struct {
	from, end []byte
	prefix    int
}

func extentOf(generation uint64, from, end []byte) extent {
	x := extent{from: stored(generation, from), end: stored(generation, end)}
	x.prefix = len(x.from) - len(from)
	return x
}

func (x extent) contains(name []byte) bool {
	return bytes.Compare(x.from, name) <= 0 && bytes.Compare(name, x.end) < 0
}

// extent returns where the part of a range that lies in the span at position i is stored.
func (s spans) extent(i int, from, end []byte) extent {
	from, end = s.clip(i, from, end)
	return extentOf(s[i].generation, from, end)
}

// with returns spans in which a range has the given generation.
func (s spans) with(from, end []byte, generation uint64) spans {
	first, last := s.find(from), s.find(end)
	if !bytes.Equal(s[first].start, from) {
		first++
	}
	middle := spans{{bytes.Clone(from), generation}, {bytes.Clone(end), s[last].generation}}
	return slices.Concat(s[:first], middle, s[last+1:])
}
