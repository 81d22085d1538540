package main

import (
	"bytes"
	"encoding/json"
	"hash/fnv"
	"io"
	"strconv"
)

// shard is the state machine of one group: the counters whose keys hash to it.
type shard struct {
	Counters map[string]int64
	// Serials holds each client's latest addition. A client that gets no answer sends the addition again.
	Serials map[string]uint64
}

// addition is a command.
type addition struct {
	Key    string
	By     int64
	Client string
	Serial uint64
}

func newShard() *shard { return &shard{map[string]int64{}, map[string]uint64{}} }

func (s *shard) Apply(_, _ uint64, command, reply []byte) []byte {
	var a addition
	if json.Unmarshal(command, &a) == nil && a.Serial > s.Serials[a.Client] {
		s.Counters[a.Key] += a.By
		s.Serials[a.Client] = a.Serial
	}
	return s.Query([]byte(a.Key), reply)
}

func (s *shard) Query(key, reply []byte) []byte {
	return strconv.AppendInt(reply, s.Counters[string(key)], 10)
}

// Snapshot encodes at once, which suits a small shard. A large one would return a copy that encodes itself later.
func (s *shard) Snapshot() io.WriterTo {
	text, _ := json.Marshal(s) // its types cannot fail
	return encoded(text)
}

type encoded []byte

func (e encoded) WriteTo(w io.Writer) (int64, error) { return bytes.NewReader(e).WriteTo(w) }

func (s *shard) Restore(r io.Reader) error {
	*s = *newShard()
	return json.NewDecoder(r).Decode(s)
}

func (s *shard) Digest() uint64 {
	h := fnv.New64a()
	_, _ = s.Snapshot().WriteTo(h) // JSON sorts the keys
	return h.Sum64()
}
