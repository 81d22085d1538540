package story

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/seaworthy-raft/seaworthy/core"
)

// names are the things that the text of a violation names, each list in the order of their first mention.
type names struct {
	indexes  []core.Index
	terms    []core.Term
	replicas []int // positions
	vote     bool
	snapshot bool
}

// The checks, and users' invariants, describe a violation in Raft's usual words. Reading those spares each of several
// hundred checks a second description for this package.
var (
	indexName   = regexp.MustCompile(`\b(\d+)@\d+\b|\b(?:entry|index|index is|up to|match|commit)[ =](\d+)\b`)
	termName    = regexp.MustCompile(`\bterm[ =](\d+)\b`)
	replicaName = regexp.MustCompile(`\b(?:replica |peer |r)(\d+)\b`)
	voteName    = regexp.MustCompile(`(?i)vote[sd]?\b|\belect|\bcampaign`)
)

// namesMax bounds the names of one kind. Later ones seldom belong to the cause.
const namesMax = 2

// WithoutDump removes from the text of a violation the dump of the core's status, with which a broken invariant ends.
func WithoutDump(detail string) string {
	words, _, _ := strings.Cut(detail, ": {SoftState:")
	return words
}

func parseNames(detail string) names {
	detail = WithoutDump(detail)
	n := names{
		indexes:  numbers[core.Index](indexName, detail),
		terms:    numbers[core.Term](termName, detail),
		vote:     voteName.MatchString(detail),
		snapshot: strings.Contains(strings.ToLower(detail), "snapshot"),
	}
	for _, id := range numbers[core.ReplicaID](replicaName, detail) {
		n.replicas = append(n.replicas, int(id)-1)
	}
	return n
}

// numbers returns the first distinct positive numbers that the groups of pattern match.
func numbers[N core.Index | core.Term | core.ReplicaID](pattern *regexp.Regexp, text string) (all []N) {
	for _, groups := range pattern.FindAllStringSubmatch(text, -1) {
		n, err := strconv.ParseUint(strings.Join(groups[1:], ""), 10, 32)
		if err == nil && n > 0 && !slices.Contains(all, N(n)) && len(all) < namesMax {
			all = append(all, N(n))
		}
	}
	return all
}
