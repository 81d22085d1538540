package netsim

import "github.com/seaworthy-raft/seaworthy/internal/choice"

// A Source makes all random decisions, such as which packet is lost and how long each takes. The same seed gives the
// same decisions, in whatever order links are used.
type Source = choice.Source

// Seeded returns the Source for a seed.
func Seeded(seed uint64) *Source { return choice.New(seed) }
