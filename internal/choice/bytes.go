package choice

// FromBytes returns a source that turns a fuzzer's input into a run. Each decision consumes the next byte of b,
// whatever its stream, unless it has only one alternative. After the last byte, or after limit bytes, all decisions are
// benign. b is not copied and must not change.
//
// Low bytes are benign: 0 gives alternative 0, and only the highest byte values make a Chance true, in proportion to
// its probability, but always at least one value.
func FromBytes(b []byte, limit int) *Source {
	s := New(0)
	s.mode = fuzzing
	s.bytes = b[:min(len(b), max(limit, 0))]
	return s
}

// Bytes returns the input with which FromBytes repeats the decisions made so far, truncated to limit bytes and after
// the last decision that is not benign. Use it to add a known failure to a fuzzer's corpus. It is empty for a source
// from New.
func (s *Source) Bytes(limit int) []byte {
	var b []byte
	end := 0
	for i := range s.log {
		if len(b) >= limit {
			break
		}
		if s.log[i].alternatives > 1 {
			b = append(b, s.log[i].fuzz)
			if s.log[i].value != 0 {
				end = len(b)
			}
		}
	}
	return b[:end]
}

// nextByte returns the byte for a decision between n alternatives.
func (s *Source) nextByte(st Stream, n int) byte {
	s.streams[st-1].next++
	switch {
	case n == 1:
		return 0
	case len(s.bytes) == 0:
		return 0
	}
	b := s.bytes[0]
	s.bytes = s.bytes[1:]
	return b
}
