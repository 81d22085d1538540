package servicetest

import (
	"encoding/json"
	"reflect"
	"testing"

	"github.com/seaworthy-raft/seaworthy/service"
)

type labels struct {
	Counts map[string]int `json:",omitempty"`
}

func (l labels) MarshalJSON() ([]byte, error) {
	type plain labels
	return json.Marshal(plain(l))
}

func (l *labels) UnmarshalJSON(text []byte) error {
	type plain labels
	return json.Unmarshal(text, (*plain)(l))
}

type labelled struct{ All []labels }

// A map that comes back nil is no mistake, unless a command writes to it.
func TestLabels(t *testing.T) {
	s := &service.Service[labelled]{Name: "labels"}
	service.Command(s, "add", func(l *labelled, _ service.Entry, _ struct{}) (int, error) {
		if len(l.All) > 0 && mistake == "nil map" {
			l.All[0].Counts["a"]++
		}
		l.All = []labels{{map[string]int{}}}
		return 0, nil
	})
	Simulate(t, s, Options[labelled]{Seeds: 1})
}

func TestNilMapIsReported(t *testing.T) {
	t.Parallel()
	fails(t, "TestLabels", "nil map", `assignment to entry in nil map`)
	warns(t, "TestLabels", `restore the empty map servicetest.labels.Counts as nil`)
}

// forgetful restores any map as nil.
type forgetful struct{ cache map[string]int }

func (forgetful) MarshalText() ([]byte, error) { return []byte("some"), nil }
func (*forgetful) UnmarshalText([]byte) error  { return nil }

func TestNilMapMayBeAccepted(t *testing.T) {
	for i, o := range []Options[forgetful]{{}, {Ignore: []string{"cache"}}, {AcceptTypes: []reflect.Type{reflect.TypeFor[forgetful]()}}} {
		c := calls[forgetful]{service: &service.Service[forgetful]{}, options: &o}
		c.warnOfNilMaps(&forgetful{map[string]int{}})
		warned := false
		for range c.evidence.warnings.Range {
			warned = true
		}
		if warned != (i == 0) {
			t.Errorf("options %d: warned is %v", i, warned)
		}
	}
}
