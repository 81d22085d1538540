package testseeds

import (
	"slices"
	"testing"
)

func TestSelection(t *testing.T) {
	for _, c := range []struct {
		pattern, test string
		named         []uint64
		only          bool
	}{
		{"TestSeeds/seed=42", "TestSeeds", []uint64{42}, true},
		{"^TestSeeds$/^seed=42$", "TestSeeds", []uint64{42}, true},
		{"^TestSeeds$/^seed=42#01$", "TestSeeds", []uint64{42}, true},
		{"TestSeeds/seed=0x2a", "TestSeeds", []uint64{42}, true},
		{"/seed=42", "TestSeeds", []uint64{42}, true},
		{"TestX/counter/seed=42", "TestX/counter", []uint64{42}, true},
		{"TestX/two words/seed=42", "TestX/two_words", []uint64{42}, true},
		{"TestX/counter/seed=42", "TestX", nil, false},
		{"TestSeeds", "TestSeeds", nil, false},
		{"", "TestSeeds", nil, false},
		{"TestSeeds/seed=4.", "TestSeeds", nil, false},
		{"TestSeeds/seed=99999999999999999999", "TestSeeds", nil, false},

		{"TestA|TestB/seed=1", "TestA", nil, false},
		{"TestA|TestB/seed=1", "TestB", []uint64{1}, true},
		{"TestB/seed=777|TestA", "TestB", []uint64{777}, true},
		{"TestA/seed=9|TestB/seed=1|TestA/seed=2|TestA/seed=9", "TestA", []uint64{2, 9}, true},
		{"TestA/seed=777|TestA", "TestA", []uint64{777}, false},
		{"(TestA|TestB)/seed=1", "TestA", []uint64{1}, true},
		{"Test[A|/(]/seed=1", "TestA", []uint64{1}, true},
		{`TestA/x\|y/seed=1`, "TestA/x|y", []uint64{1}, true},
		{"TestA/seed=(1|2)", "TestA", nil, false},
	} {
		s := selectedBy(c.pattern, c.test)
		if !slices.Equal(s.Named, c.named) || s.OnlyNamed() != c.only {
			t.Errorf("%q selects %+v of %s; want the seeds %v, and only those: %v", c.pattern, s, c.test, c.named, c.only)
		}
	}
}
