package lint

import (
	"regexp"
	"strings"
	"testing"
)

// bannedWords are phrases for which there is a standard term: see the glossary in ARCHITECTURE.md.
var bannedWords = []struct{ word, instead string }{
	{`handovers?`, "transfer"},
	{`(stands?|stood) for election`, "campaign"},
	{`in force`, "in effect"},
	{`master|slave`, "leader, follower"},
	{`can not`, "cannot"},
	{`for ever`, "forever"},
	{`(entr(y|ies)|append|log) behind`, "after: behind is said of a replica that lags"},
	{`clients? of Redis`, "Redis client"},
	{`reads? by lease`, "lease read"},
	{`most replicas`, "a majority, a quorum"},
	{`(stands?|stood|standing) still`, "stall"},
	{`under way`, "in flight, in progress"},
	{`for good`, "permanently"},
	{`in vain`, "without effect"},
	{`for want of`, "because there is no"},
	{`calm weather`, "a fault-free period"},
	{`another digest`, "a checksum mismatch"},
	{`spoilt`, "corrupt"},
}

// quoted removes text that must match Redis.
var quoted = strings.NewReplacer(`redisLeader = "master"`, "", "calls can not be nested", "")

// The code and the documentation use one term for each thing.
func TestWords(t *testing.T) {
	var words []string
	for _, b := range bannedWords {
		words = append(words, b.word)
	}
	banned := regexp.MustCompile(`(?i)\b(` + strings.Join(words, "|") + `)\b`)
	for _, name := range projectFiles(t, ".go", ".md", ".txt", ".txtar") {
		if name == "internal/lint/words_test.go" {
			continue
		}
		for n, line := range strings.Split(readFile(t, name), "\n") {
			for _, found := range banned.FindAllString(quoted.Replace(line), -1) {
				for _, b := range bannedWords {
					if regexp.MustCompile(`(?i)^(` + b.word + `)$`).MatchString(found) {
						t.Errorf("%s:%d: %q; write instead: %s", name, n+1, found, b.instead)
						break
					}
				}
			}
		}
	}
}
