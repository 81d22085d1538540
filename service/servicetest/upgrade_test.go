package servicetest

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/service"
)

func counter[S any](version uint32, command string, field func(*S) *int) *service.Service[S] {
	s := &service.Service[S]{Name: "counter", Version: version}
	service.Command(s, command, func(state *S, _ service.Entry, _ struct{}) (int, error) {
		*field(state)++
		return *field(state), nil
	})
	return s
}

func buildsOf[Old, S any](t *testing.T, old *service.Service[Old], next *service.Service[S]) builds[Old, S] {
	return builds[Old, S]{callsOf(t, old, &Options[Old]{}), callsOf(t, next, &Options[S]{})}
}

func expectSuccessor[S any](t *testing.T, command string, field func(*S) *int, want string) {
	t.Helper()
	old, next := counter(1, "add", func(s *struct{ Count int }) *int { return &s.Count }), counter(2, command, field)
	err := buildsOf(t, old, next).checkSuccessor(t)
	if !strings.Contains(fmt.Sprint(err), want) {
		t.Errorf("%v, want %s", err, want)
	}
}

func TestRenamesAreFound(t *testing.T) {
	type tagged struct {
		Total int `json:"Count"`
	}
	expectSuccessor(t, "add", func(s *tagged) *int { return &s.Total }, "<nil>")
	expectSuccessor(t, "increment", func(s *tagged) *int { return &s.Total }, `lacks the command "add"`)
	expectSuccessor(t, "add", func(s *struct{ Total int }) *int { return &s.Total }, `field "Count"`)
}

// A correct upgrade passes also if the old build is not the first, and so begins below its own version.
func TestSecondUpgrade(t *testing.T) {
	self := func(n *int) *int { return n }
	next := counter(3, "add", self)
	service.Command(next, "set", func(n *int, _ service.Entry, to int) (int, error) {
		*n = to
		return to, nil
	}).Since(3)
	Upgrade(t, counter(2, "add", self), next, Options[int]{Seeds: 5})
}

// stocked has a field that version 2 retires.
type stocked struct{ Stock, Left int }

func (s *stocked) Upgrade(service.Entry) { s.Stock = 0 }

func TestRetiredField(t *testing.T) {
	type unstocked struct{ Left int }
	old := counter(2, "add", func(s *stocked) *int { return &s.Left })
	if mistake == "stock" {
		old.New = func() *stocked { return &stocked{Stock: 10} }
	}
	Upgrade(t, old, counter(3, "add", func(s *unstocked) *int { return &s.Left }), Options[unstocked]{Seeds: 3})
}

func TestFieldThatNewStillFillsIsReportedOnce(t *testing.T) {
	t.Parallel()
	if out := fails(t, "TestRetiredField", "stock", `no longer fills it.*Stock`); strings.Count(out, "initial state.") != 1 {
		t.Errorf("want one error:\n%s", out)
	}
}

// Replicas refuse each call of the generator until the version rises, because it sets a new field.
func TestGeneratorSetsANewField(t *testing.T) {
	type payment struct{ Amount int8 }
	type withMemo struct {
		Amount int8
		Memo   string
	}
	self := func(n *int) *int { return n }
	old := counter(1, "add", self)
	service.Command(old, "pay", func(n *int, _ service.Entry, p payment) (int, error) {
		*n += int(p.Amount)
		return *n, nil
	})
	next := counter(2, "add", self)
	pay := service.Command(next, "pay", func(n *int, e service.Entry, p withMemo) (int, error) {
		*n += int(p.Amount)
		if e.Version >= 2 || mistake == "fee" {
			*n--
		}
		return *n, nil
	})

	draw := func(r *rand.Rand) withMemo { return withMemo{int8(r.IntN(9)), "invoice"} }
	Upgrade(t, old, next, Options[int]{Seeds: 2, Arguments: []Generator{Arguments(pay, draw)}})
}

func TestGeneratedCallsAreComparedBetweenBuilds(t *testing.T) {
	t.Parallel()
	fails(t, "TestGeneratorSetsANewField", "fee", `(?s)Builds Agree.*pay`)
}

// variant holds a V in an interface, as a protobuf oneof does, so a schema does not show the fields of V.
type variant[V any] struct{ Value any }

func (v *variant[V]) UnmarshalJSON(text []byte) error {
	var plain struct{ Value V }
	err := json.Unmarshal(text, &plain)
	v.Value = plain.Value
	return err
}

func TestNewFieldInAVariant(t *testing.T) {
	type deposit struct{ Amount int }
	type withBonus struct{ Amount, Bonus int }
	old := &service.Service[int]{Name: "bank"}
	service.Command(old, "pay", func(n *int, _ service.Entry, v variant[deposit]) (int, error) {
		*n += v.Value.(deposit).Amount
		return *n, nil
	})
	next := &service.Service[int]{Name: "bank", Version: 2}
	pay := service.Command(next, "pay", func(n *int, e service.Entry, v variant[withBonus]) (int, error) {
		*n += v.Value.(withBonus).Amount
		if e.Version >= 2 || mistake == "bonus" {
			*n += v.Value.(withBonus).Bonus
		}
		return *n, nil
	})

	draw := func(r *rand.Rand) variant[withBonus] { return variant[withBonus]{withBonus{r.IntN(9), r.IntN(3)}} }
	Upgrade(t, old, next, Options[int]{Seeds: 2, Arguments: []Generator{Arguments(pay, draw)}})
}

func TestHiddenFieldMustWaitForItsVersion(t *testing.T) {
	t.Parallel()
	fails(t, "TestNewFieldInAVariant", "bonus", `(?s)Builds Agree.*pay`)
}

// The first build of a service of notes.
type (
	notes struct {
		Notes map[string]note
		Edits int // is retired by the next build
	}
	note struct{ Key, Text string }
)

var errNoNote = errors.New("no such note")

func firstNotes() *service.Service[notes] {
	s := &service.Service[notes]{Name: "notes", New: func() *notes { return &notes{Notes: map[string]note{}} },
		Errors: map[string]error{"no_note": errNoNote}}
	written := service.Events[note](s, "written")
	service.Command(s, "put", func(s *notes, e service.Entry, n note) (note, error) {
		if n.Key == "" {
			return n, errors.New("no key")
		}
		s.Notes[n.Key], s.Edits = n, s.Edits+1
		written.Emit(e, n)
		return n, nil
	})
	service.Command(s, "clear", func(s *notes, _ service.Entry, _ struct{}) (bool, error) {
		clear(s.Notes)
		return true, nil
	})
	service.Query(s, "get", func(s *notes, a struct{ Key string }) (note, error) {
		if n, ok := s.Notes[a.Key]; ok {
			return n, nil
		}
		return note{}, errNoNote
	})
	service.Query(s, "edits", func(s *notes, _ struct{}) (int, error) { return s.Edits, nil })
	return s
}

// The next build makes every change that the manual allows.
type (
	taggedNotes struct {
		Pinned map[string]bool
		Since  time.Time
		Trash  map[string]taggedNote
		All    map[string]taggedNote `json:"Notes"`
		Edits  int
	}
	taggedNote struct {
		Tag   string
		Links []string
		Body  string `json:"Text"`
		Key   string
	}
	lookup struct {
		Key   string
		Brief bool
	}
)

func (s *taggedNotes) Upgrade(e service.Entry) {
	s.Pinned, s.Since, s.Edits = map[string]bool{}, e.Date, 0
}

func nextNotes(version uint32, mistake string) *service.Service[taggedNotes] {
	errKey, errMissing, code := errors.New("a note needs a key"), errors.New("the note does not exist"), "no_note"
	if mistake == "code" {
		code = "missing"
	}
	// Only a build with a new version may make a new field empty rather than nil.
	var noLinks []string
	if version > 1 {
		noLinks = []string{}
	}
	s := &service.Service[taggedNotes]{Name: "notes", Version: version, Errors: map[string]error{code: errMissing, "no_key": errKey},
		New: func() *taggedNotes {
			s := &taggedNotes{All: map[string]taggedNote{}}
			if version > 1 {
				s.Trash = map[string]taggedNote{}
			}
			return s
		}}
	written, keys := service.Events[taggedNote](s, "written"), service.Events[string](s, "keys")
	service.Command(s, "put", func(s *taggedNotes, e service.Entry, n taggedNote) (taggedNote, error) {
		if n.Key == "" || (n.Tag == "a" && e.Version >= 2) || (n.Body == "a" && mistake == "early") || (n.Tag != "" && e.Version < 2) {
			return n, errKey
		}
		if e.Version < 2 {
			n.Tag, n.Links, s.Edits = "", noLinks, s.Edits+1
		}
		s.All[n.Key] = n
		keys.Emit(e, n.Key)
		if mistake != "silent" {
			written.Emit(e, n)
		}
		return n, nil
	})
	service.Command(s, "clear", func(s *taggedNotes, e service.Entry, _ struct{}) (bool, error) {
		if e.Version >= 2 {
			return false, errors.New("clear has been removed")
		}
		if mistake != "effect" {
			clear(s.All)
		}
		return true, nil
	})
	if version > 1 {
		pin := service.Command(s, "pin", func(s *taggedNotes, _ service.Entry, key string) (bool, error) {
			s.Pinned[key] = true
			return true, nil
		})
		if mistake != "since" {
			pin.Since(2)
		}
	}
	service.Query(s, "get", func(s *taggedNotes, a lookup) (taggedNote, error) {
		n, ok := s.All[a.Key]
		if !ok {
			return n, errMissing
		} else if a.Brief {
			n.Body = ""
		}
		return n, nil
	})
	service.Query(s, "count", func(s *taggedNotes, _ struct{}) (int, error) { return len(s.All), nil })
	return s
}

func TestAllowedChanges(t *testing.T) {
	Upgrade(t, firstNotes(), nextNotes(2, mistake), Options[taggedNotes]{Seeds: 4})
}

func TestAllowedChangesWithoutAVersion(t *testing.T) {
	Upgrade(t, firstNotes(), nextNotes(1, ""), Options[taggedNotes]{Seeds: 2})
}

func TestForbiddenChanges(t *testing.T) {
	testsize.Slow(t)
	for mistake, want := range map[string]string{
		"since":  `lacks the command "pin".*Since\(2\)`,
		"early":  `(?s)Builds Agree.*the old build replies.*no_key`,
		"effect": `(?s)Builds Agree.*to the query get|Readable Snapshots|Same As Reference`,
		"silent": `(?s)Builds Agree.*written`,
		"code":   `(?s)Builds Agree.*Emissing`,
	} {
		fails(t, "TestAllowedChanges", mistake, want)
	}
}

// A cluster keeps the initial state of the build that has founded it.
func TestUpgradeMayEditNew(t *testing.T) {
	self := func(n *int) *int { return n }
	old, next := counter(1, "add", self), counter(2, "add", self)
	old.New = func() *int { return new(10) }
	next.New = func() *int { return new(20) }
	Upgrade(t, old, next, Options[int]{Seeds: 1})
}
