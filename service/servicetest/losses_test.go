package servicetest

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/service"
)

// shape is a tagged union, of which no sample has a valid kind.
type shape struct {
	Kind         string
	Radius, Side int
}

func (s shape) MarshalJSON() ([]byte, error) {
	type plain shape
	p := plain{Kind: s.Kind}
	if s.Kind == "circle" {
		p.Radius = s.Radius
	}
	if s.Kind == "square" && mistake != "side" {
		p.Side = s.Side
	}
	return json.Marshal(p)
}

func count[A any](n *int, _ service.Entry, _ A) (int, error) {
	*n++
	return *n, nil
}

// Samples of each of these types lose or reveal something, but without a mistake no call does.
func TestSuspectedTypes(t *testing.T) {
	setIf := func(name string) string {
		if mistake == name {
			return "data"
		}
		return ""
	}
	s := &service.Service[int]{Name: "suspects"}
	service.Command(s, "guess", count[shape])
	draw := service.Command(s, "draw", count[[]shape])
	connect := service.Command(s, "connect", count[map[string]upstream])
	enrol := service.Command(s, "enrol", count[device])
	service.Query(s, "token", func(*int, struct{}) (*maybe[token], error) { return nil, nil })
	service.Query(s, "device", func(*int, struct{}) ([]device, error) { return []device{{serial{1}, setIf("owner")}}, nil })

	Simulate(t, s, Options[int]{Seeds: 1, Arguments: []Generator{
		Arguments(draw, func(r *rand.Rand) []shape { return []shape{{oneOf(r, "circle", "square"), 1, 2}} }),
		Arguments(connect, func(*rand.Rand) map[string]upstream { return map[string]upstream{"a": {"b", setIf("password")}} }),
		Arguments(enrol, func(*rand.Rand) device { return device{serial{1}, setIf("enrol")} }),
	}})
}

func TestOnlyShownLossesFail(t *testing.T) {
	t.Parallel()
	warns(t, "TestSuspectedTypes", "drops or masks Radius, Side")
	for mistake, field := range map[string]string{"side": "Side", "password": "Password", "owner": "Owner", "enrol": "Owner"} {
		fails(t, "TestSuspectedTypes", mistake, "calls have lost the data in "+field+"\n")
	}
}

type (
	// permit omits Opened. The next builds tag that field, or lack the other one.
	permit       struct{ Sealed, Opened string }
	taggedPermit struct {
		Sealed string
		Opened string `json:"-"`
	}
	unsealedPermit struct{ Opened string }
	sealedPart     struct{ Sealed string }
)

func (k permit) MarshalJSON() ([]byte, error) { return json.Marshal(sealedPart{k.Sealed}) }
func (k *permit) UnmarshalJSON(text []byte) error {
	return json.Unmarshal(text, &struct{ Sealed *string }{&k.Sealed})
}

func (k taggedPermit) MarshalJSON() ([]byte, error)     { return permit(k).MarshalJSON() }
func (k *taggedPermit) UnmarshalJSON(text []byte) error { return (*permit)(k).UnmarshalJSON(text) }
func (unsealedPermit) MarshalJSON() ([]byte, error)     { return []byte("{}"), nil }
func (*unsealedPermit) UnmarshalJSON([]byte) error      { return nil }

func permits[T any](issue func(text string) T) *service.Service[[]T] {
	s := &service.Service[[]T]{Name: "permits"}
	service.Command(s, "issue", func(all *[]T, _ service.Entry, n int) (int, error) {
		*all = append((*all)[:len(*all)%4], issue(fmt.Sprint(n)))
		return len(*all), nil
	})
	return s
}

func newPermit(text string) permit { return permit{text, text} }

func TestPermits(t *testing.T) { Simulate(t, permits(newPermit), Options[[]permit]{Seeds: 1}) }

func TestStoredTextIsLogged(t *testing.T) {
	t.Parallel()
	warns(t, "TestPermits", "servicetest.permit.Opened is in snapshots")
}

// The builds have one version, so they compare their digests, and they restore each other's snapshots.
func TestOmittedFieldMayGainItsTag(t *testing.T) {
	next := permits(func(text string) taggedPermit { return taggedPermit{text, text} })
	Upgrade(t, permits(newPermit), next, Options[[]taggedPermit]{Seeds: 2})

	lossy := permits(func(text string) unsealedPermit { return unsealedPermit{text} })
	if err := buildsOf(t, permits(newPermit), lossy).checkSuccessor(t); !strings.Contains(fmt.Sprint(err), "Sealed") {
		t.Errorf("without a field that the marshaller has written: %v", err)
	}
}
