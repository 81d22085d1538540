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
	if mistake != "nil map" {
		l.Counts = map[string]int{}
	}
	return json.Unmarshal(text, (*plain)(l))
}

type labelled struct{ All []labels }

func TestLabels(t *testing.T) {
	s := &service.Service[labelled]{Name: "labels"}
	service.Command(s, "add", func(l *labelled, _ service.Entry, _ struct{}) (int, error) {
		l.All = []labels{{map[string]int{}}}
		return 0, nil
	})
	simulateReplicas(t, callsOf(t, s, &Options[labelled]{Seeds: 1}))
}

func TestNilMapIsReported(t *testing.T) {
	t.Parallel()
	fails(t, "TestLabels", "nil map", `restore the empty map servicetest.labels.Counts as nil`)
}

// forgetful restores any map as nil.
type forgetful struct{ cache map[string]int }

func (forgetful) MarshalText() ([]byte, error) { return []byte("some"), nil }
func (*forgetful) UnmarshalText([]byte) error  { return nil }

func TestNilMapMayBeAccepted(t *testing.T) {
	for i, o := range []Options[forgetful]{{}, {Ignore: []string{"cache"}}, {AcceptTypes: []reflect.Type{reflect.TypeFor[forgetful]()}}} {
		c := calls[forgetful]{service: &service.Service[forgetful]{}, options: &o}
		err := c.checkNilMaps(&forgetful{map[string]int{}})
		if (err != nil) != (i == 0) {
			t.Errorf("options %d: %v", i, err)
		}
	}
}
