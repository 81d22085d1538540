package kvload

import (
	"encoding/json"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/seaworthy-raft/seaworthy/kv"
)

// The keys and values of a shelf come from their whole domain: any bytes, of any length, and above all those that some
// protocol or encoding treats specially.

// awkwardTexts have a meaning in a URL, in JSON, in RESP, in a pattern or in UTF-8, or are the least or the largest bytes.
var awkwardTexts = []string{
	"/", "//", "/../", ".", "%", "%2F", "?", "#", "&", "+", " ", "=", ";", `"`, `\`, "<", "\r\n", "\n", "\t", "*", "[", "$",
	"\x00", "\x01", "\x7f", "\xff", "\xff\xff", "\xc3", "\u00e9", "\u2028", "\ufffd", "\U0001f600",
}

// awkwardNumbers are at the edges of what can be incremented, or just beyond them.
var awkwardNumbers = []string{
	strconv.Itoa(math.MaxInt32), "9223372036854775807", "9223372036854775806", "9223372036854775808", "-9223372036854775808",
	"0", "-0", "-1", "+1", "01", " 1", "1.0",
}

// anyBytes returns at most longest bytes. Half of the lengths are within one of a power of two.
func (s *shelf) anyBytes(longest int) string {
	r := s.Random
	length := r.IntN(6)
	if r.IntN(2) == 0 {
		length = 1<<r.IntN(int(math.Log2(float64(longest)))+2) + r.IntN(3) - 1
	}
	length = min(length, longest)

	var text strings.Builder
	for text.Len() < length {
		if r.IntN(2) == 0 {
			text.WriteString(awkwardTexts[r.IntN(len(awkwardTexts))])
		} else {
			text.WriteByte(byte(r.Uint32()))
		}
	}
	return text.String()[:length]
}

// crampedBytes bounds keys and values in a plan whose queues refuse a request of a few kilobytes.
const crampedBytes = 32

func (s *shelf) cramped() bool { return s.world.Plan.Dense && s.world.Plan.Tight }

// copySuffix turns a key of a shelf into the target of a COPY.
const copySuffix = "d"

// drawKeys returns the sorted keys of a new shelf.
func (s *shelf) drawKeys() (keys []string) {
	longest := kv.KeyBytesMax - len(s.prefix) - len(copySuffix)
	if s.cramped() {
		longest = crampedBytes
	}

	const count = 3
	for len(keys) < count {
		if key := s.prefix + s.anyBytes(longest); !slices.Contains(keys, key) {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys
}

func (s *shelf) anyKey() string { return s.keys[s.Random.IntN(len(s.keys))] }

// anyValue returns a value. Half of them can be incremented, and are so few that comparisons often succeed.
func (s *shelf) anyValue() string {
	longest := 512
	if s.cramped() {
		longest = crampedBytes
	}

	switch s.Random.IntN(6) {
	case 0:
		return awkwardNumbers[s.Random.IntN(len(awkwardNumbers))]
	case 1, 2:
		return s.anyBytes(longest)
	}
	return strconv.Itoa(1 + s.Random.IntN(9))
}

// anyDelta returns an increment, which may overflow.
func (s *shelf) anyDelta() int64 {
	if s.Random.IntN(6) == 0 {
		return [...]int64{math.MaxInt64, math.MinInt64}[s.Random.IntN(2)]
	}
	return int64(s.Random.IntN(9) - 3)
}

// asJSON encodes a key or a value as the HTTP API does.
func asJSON[T string | []byte](data T) []byte {
	text, _ := json.Marshal(kv.Text(data)) // any bytes can be encoded
	return text
}
