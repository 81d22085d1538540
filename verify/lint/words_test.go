package lint

import (
	"regexp"
	"strings"
	"testing"
)

// bannedWords are phrases for which there is a standard term: see the glossary in ARCHITECTURE.md. Each pattern
// begins with fixed text, which package regexp finds many times faster than an alternative or a word boundary.
var bannedWords = []struct{ word, instead string }{
	{`handovers?`, "transfer"},
	{`(stands?|stood) for election`, "campaign"},
	{`in force`, "in effect"},
	{`master`, "leader"},
	{`slave`, "follower"},
	{`can not`, "cannot"},
	{`for ever`, "forever"},
	{`entr(y|ies) behind`, "after: behind is said of a replica that lags"},
	{`append behind`, "after: behind is said of a replica that lags"},
	{`log behind`, "after: behind is said of a replica that lags"},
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
	var anywhere, whole []*regexp.Regexp
	for _, b := range bannedWords {
		word := strings.ToLower(b.word)
		anywhere = append(anywhere, regexp.MustCompile(word))
		whole = append(whole, regexp.MustCompile(`\b(`+word+`)\b`))
	}

	for _, name := range projectFiles(t, ".go", ".md", ".txt", ".txtar") {
		if name == "verify/lint/words_test.go" {
			continue
		}
		text := strings.ToLower(quoted.Replace(readFile(t, name)))
		for i, b := range bannedWords {
			if !anywhere[i].MatchString(text) {
				continue
			}
			for _, at := range whole[i].FindAllStringIndex(text, -1) {
				line := strings.Count(text[:at[0]], "\n") + 1
				t.Errorf("%s:%d: %q; write instead: %s", name, line, text[at[0]:at[1]], b.instead)
			}
		}
	}
}
