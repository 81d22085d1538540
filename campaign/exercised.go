package campaign

import "github.com/seaworthy-raft/seaworthy/internal/exercised"

// fieldSeeds counts the seeds that have set each of exercised.Fields. It returns nil if the hunt does not track them.
func (s *Summary) fieldSeeds() []uint64 {
	if s.Executor != "" || len(s.Reached) == 0 {
		return nil
	}

	seeds := make([]uint64, len(exercised.Fields))
	for i, name := range exercised.Fields {
		seeds[i] = s.Reached[name]
	}
	return seeds
}

// unused returns the fields that no seed has set, and the size constants that no seed has lowered. Both are nil if the
// hunt does not track them.
func (s *Summary) unused() (fields, constants []string) {
	seeds := s.fieldSeeds()
	if seeds == nil {
		return nil, nil
	}

	for i, n := range seeds {
		if n == 0 {
			fields = append(fields, exercised.Fields[i])
		}
	}
	return fields, append(constants, exercised.Constants...)
}
