package damage

import (
	"math/bits"
	"testing"
)

func TestFactsReachOnlyTheirSubjects(t *testing.T) {
	var r Record
	disk := r.NewDisk()
	failed, successor, other := disk.NewProcess(), disk.NewProcess(), r.NewDisk().NewProcess()
	failed.Note(IOError)

	for _, c := range []struct {
		subject Subject
		where   Where
		want    bool
	}{
		{failed, InProcess, true},
		{successor, InProcess, false},
		{successor, OnDisk, true},
		{other, OnDisk, false},
		{other, Anywhere, true},
	} {
		if got := c.subject.Has(Query{IOError | NoSpace, c.where, Ever}); got != c.want {
			t.Errorf("process %d finds the error %s: %t", c.subject.process, c.where, got)
		}
	}
	if failed.Has(Query{NoSpace, Anywhere, Ever}) {
		t.Error("a query has selected another kind")
	}
}

func TestFactsCountUntilTheCalmAfterTheirEnd(t *testing.T) {
	var r Record
	s := r.NewDisk()
	expect := func(after string, want [3]bool) {
		t.Helper()
		var got [3]bool
		for i, when := range []When{Now, Lately, Ever} {
			got[i] = s.Has(Query{Replaced, OnDisk, when})
		}
		if got != want {
			t.Errorf("after %s, the fact counts now, lately and ever: %v, want %v", after, got, want)
		}
	}

	endFirst := s.Begin(Replaced)
	s.Begin(Replaced)
	endFirst()
	r.Calm()
	expect("the end of one of two", [3]bool{true, true, true})
	s.NewProcess().End(Replaced)
	expect("the end of both", [3]bool{false, true, true})
	r.Calm()
	endFirst()
	expect("a calm", [3]bool{false, false, true})
	s.Note(Replaced)
	expect("a repetition", [3]bool{false, true, true})
}

func TestEveryKindHasAName(t *testing.T) {
	if kinds := bits.Len64(uint64(UserMachine)); len(names) != kinds {
		t.Errorf("%d kinds have %d names", kinds, len(names))
	}
}
