package seaworthy_test

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// bannedWords are words for which the project has others: see the glossary in ARCHITECTURE.md.
var bannedWords = []struct{ word, instead string }{
	{`handovers?`, "transfer"},
	{`(stands?|stood) for election`, "campaign"},
	{`in force`, "in effect"},
	{`master|slave`, "leader, follower"},
	{`can not`, "cannot"},
	{`for ever`, "forever"},
	{`(entr(y|ies)|append|log) behind`, "after: behind is said of a replica that lags"},
}

// otherPeoples are names that others have given to things.
var otherPeoples = strings.NewReplacer(`redisLeader = "master"`, "", "calls can not be nested", "")

// One word for one thing, and the same ones everywhere.
func TestWords(t *testing.T) {
	exempt := map[string]bool{"words_test.go": true, "ARCHITECTURE.md": true, "CHANGELOG.md": true}
	all := ""
	for i, b := range bannedWords {
		if i > 0 {
			all += "|"
		}
		all += b.word
	}
	banned := regexp.MustCompile(`(?i)\b(` + all + `)\b`)
	err := filepath.WalkDir(".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			if d != nil && strings.HasPrefix(d.Name(), ".") && name != "." {
				return fs.SkipDir
			}
			return err
		}
		switch filepath.Ext(name) {
		case ".go", ".md", ".txt", ".txtar":
		default:
			return nil
		}
		if exempt[name] {
			return nil
		}
		text, err := os.ReadFile(name)
		if err != nil {
			return err
		}
		for n, line := range strings.Split(string(text), "\n") {
			for _, found := range banned.FindAllString(otherPeoples.Replace(line), -1) {
				for _, b := range bannedWords {
					if regexp.MustCompile(`(?i)^(` + b.word + `)$`).MatchString(found) {
						t.Errorf("%s:%d: %q; here it is %s", name, n+1, found, b.instead)
						break
					}
				}
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}
