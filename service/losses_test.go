package service_test

import (
	"bytes"
	"encoding/gob"
	"encoding/json"
	"flag"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/service"
)

// validated has the usual methods of a type that adds a check or a default, and leaves the rest to encoding/json.
type (
	validated[T any]   struct{ In T }
	unvalidated[T any] validated[T]
)

func (v validated[T]) MarshalJSON() ([]byte, error) { return json.Marshal(unvalidated[T](v)) }

func (v *validated[T]) UnmarshalJSON(text []byte) error {
	return json.Unmarshal(text, (*unvalidated[T])(v))
}

// keepingInState returns a service in which only the state has the type T.
func keepingInState[T any]() runFunc {
	s := &service.Service[struct{ Value T }]{Name: "keeping"}
	service.Command(s, "put", func(state *struct{ Value T }, _ service.Entry, text json.RawMessage) (int, error) {
		return 0, json.Unmarshal(text, state)
	})
	service.Query(s, "all", func(state *struct{ Value T }, _ struct{}) (T, error) { return state.Value, nil })
	return s.Run
}

func TestBuildThatWouldDropAFieldIsRefused(t *testing.T) {
	t.Parallel()
	type (
		a  struct{ A int64 }
		b  struct{ B int64 }
		ab struct{ A, B int64 }
	)
	const held = "--max-cluster-version=1"

	for name, c := range map[string]struct {
		builds   []runFunc // the last one receives the value
		value    string
		snapshot bool
		next     runFunc
		accepted bool
	}{
		"rollback within a version": {
			builds: []runFunc{keeping[a](1, false), keeping[ab](1, false)},
			value:  `{"B":77}`, next: keeping[a](1, false)},
		"rollback past an unused field": {
			builds: []runFunc{keeping[a](1, false), keeping[ab](1, false)},
			value:  `{"A":77}`, next: keeping[a](1, false), accepted: true},
		"rollback by two builds": {
			builds: []runFunc{keeping[a](1, false), keeping[ab](1, false), keeping[ab](2, false)},
			value:  `{"B":77}`, next: keeping[a](1, false)},
		"new build of a lower version": {
			builds: []runFunc{keeping[a](1, false), keeping[a](2, false)},
			value:  `{"A":77}`, next: keeping[b](1, false)},
		"fitting build of a lower version": {
			builds: []runFunc{keeping[a](1, false), keeping[ab](2, false)},
			value:  `{"A":77,"B":0}`, next: keeping[struct{ A int64 }](1, false), accepted: true},
		"argument with UnmarshalJSON": {
			builds: []runFunc{keeping[validated[a]](1, false)},
			value:  `{"In":{"A":77}}`, next: keeping[validated[b]](2, false)},
		"argument that loses UnmarshalJSON": {
			builds: []runFunc{keeping[validated[a]](1, false)},
			value:  `{"In":{"A":77}}`, next: keeping[unvalidated[b]](2, false)},
		"state with UnmarshalJSON": {
			builds: []runFunc{keepingInState[validated[a]]()}, snapshot: true,
			value: `{"In":{"A":77}}`, next: keepingInState[validated[b]]()},
		"rollback of a state with UnmarshalJSON": {
			builds: []runFunc{keepingInState[validated[a]](), keepingInState[validated[ab]]()}, snapshot: true,
			value: `{"In":{"B":77}}`, next: keepingInState[validated[a]]()},
		"rollback of a state with UnmarshalJSON and an unused field": {
			builds: []runFunc{keepingInState[validated[a]](), keepingInState[validated[ab]]()}, snapshot: true,
			value: `{"In":{"A":77}}`, next: keepingInState[validated[a]](), accepted: true},
		"state with UnmarshalJSON and a new field": {
			builds: []runFunc{keepingInState[validated[a]]()}, snapshot: true,
			value: `{"In":{"A":77}}`, next: keepingInState[validated[ab]](), accepted: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := newLone(t)
			stop := func() {}
			for _, run := range c.builds {
				stop()
				stop = l.start(run, held)
			}
			l.want("200", "POST /v1/call/put", `{"Value":`+c.value+`}`)
			if c.snapshot {
				l.want("200", "POST /v1/snapshot", "")
			}
			stop()

			got, refusal := l.tryBuild(c.next, held)
			if (refusal == "") != c.accepted {
				t.Fatalf("the next build answers %q, and its refusal is %q", got, refusal)
			}
			if !c.accepted {
				got, refusal = l.tryBuild(c.builds[len(c.builds)-1], held)
			}
			if !strings.Contains(got, "77") {
				t.Errorf("the value is gone: %s%s", got, refusal)
			}
		})
	}
}

// The stored commit index lags, so these commands may look uncommitted. The refusal must still come before any change.
func TestRollbackIsRefusedBeforeItStarts(t *testing.T) {
	t.Parallel()
	for value, builds := range map[string][2]runFunc{
		`{"B":77}`: {keeping[fieldA](1, false), keeping[fieldAB](1, false)},
		`777`:      {keeping[int8](1, false), keeping[int64](1, false)},
	} {
		l := newLone(t)
		l.start(builds[0])()
		stop := l.start(builds[1])
		l.want("200", "POST /v1/call/put", `{"Value":`+value+`}`)
		stop()

		if got, refusal := l.tryBuild(builds[0]); refusal == "" {
			t.Errorf("%s: the earlier build answers %s", value, got)
		}
	}
}

// gobArguments is a codec that knows fields by their Go names. Its results are JSON.
type gobArguments struct{}

func (gobArguments) Marshal(v any) ([]byte, error) { return json.Marshal(v) }

func (gobArguments) Unmarshal(data []byte, v any) error {
	if len(data) == 0 {
		return nil
	}
	return gob.NewDecoder(bytes.NewReader(data)).Decode(v)
}

func TestTagDoesNotRenameAFieldForAnotherCodec(t *testing.T) {
	t.Parallel()
	type payment struct{ ID, Amount int }
	type renamed struct {
		ID    int
		Cents int `json:"Amount"`
	}
	old, _ := keepingJSON[payment](1, "put")
	old.Codec = gobArguments{}
	next, _ := keepingJSON[renamed](2, "put")
	next.Codec = gobArguments{}

	var argument bytes.Buffer
	must(0, gob.NewEncoder(&argument).Encode(struct{ Value payment }{payment{1, 77}}))
	l := newLone(t)
	stop := l.start(old.Run)
	l.want("200", "POST /v1/call/put", argument.String())
	stop()

	if got, refusal := l.tryBuild(next.Run); !strings.Contains(refusal, "Value.Amount") {
		t.Errorf("the next build answers %q, and its refusal is %q", got, refusal)
	}
}

type (
	cardNumber struct{ digits string }
	lowered    string
)

func (c cardNumber) MarshalText() ([]byte, error) {
	return []byte("*" + c.digits[len(c.digits)-2:]), nil
}
func (c *cardNumber) UnmarshalText(text []byte) error { c.digits = string(text); return nil }
func (l lowered) MarshalText() ([]byte, error)        { return []byte(strings.ToLower(string(l))), nil }

func TestMaskIsNotSentAsAnArgument(t *testing.T) {
	t.Parallel()
	type account struct {
		Name     lowered
		Password maskedString
		Key      maskedBytes
		Card     *cardNumber
	}
	s, put := keepingJSON[account](1, "put")
	l := newLone(t)
	l.start(s.Run)

	for field, a := range map[string]account{
		"Name":     {Name: "Ada", Password: "***"},
		"Password": {Password: "hunter2"},
		"Key":      {Password: "***", Key: maskedBytes("hunter2")},
		"Card":     {Password: "***", Card: &cardNumber{"hunter2"}},
	} {
		_, err := put.Call(t.Context(), l.client, struct{ Value account }{a})
		if err == nil || !strings.Contains(err.Error(), "Value."+field) || strings.Contains(err.Error(), "hunter") {
			t.Errorf("a masked %s: %v", field, err)
		}
	}

	// A client may send a string that is normalized already, or the mask that it has received.
	must(put.Call(t.Context(), l.client, struct{ Value account }{account{Name: "ada", Password: "***"}}))
}

type expiring struct {
	time.Time
	Secret string
}

func (expiring) MarshalText() ([]byte, error) { return []byte("***"), nil }

func TestCorrectionsOmitWhatEmbeddingHides(t *testing.T) {
	t.Parallel()
	type withoutSecret struct{ Secret *struct{} }
	type public struct {
		credentials
		withoutSecret
	}
	s := &service.Service[int]{Name: "secrets"}
	service.Query(s, "rival", func(*int, struct{}) (public, error) {
		return public{credentials: credentials{"ada", "hunter2"}}, nil
	})
	service.Query(s, "text", func(*int, struct{}) (expiring, error) { return expiring{Secret: "hunter2"}, nil })
	l := newLone(t)
	l.start(s.Run)

	for _, name := range []string{"rival", "text"} {
		got := l.ask("GET /v1/call/"+name, "", "Accept: application/vnd.seaworthy.corrected+json")
		if !strings.HasPrefix(got, "200") || strings.Contains(got, "corrections") {
			t.Errorf("%s: %s", name, got)
		}
	}
}

// A service of an earlier release may have a flag whose name the library has taken since.
func TestOwnFlagKeepsItsName(t *testing.T) {
	t.Parallel()
	s, _ := keepingJSON[int](1, "put")
	s.Flags = flag.NewFlagSet("keeping", flag.ContinueOnError)
	own := s.Flags.String("admin-token-file", "", "for the service's middleware")
	s.Flags.String("snapshot-dir", "", "for the service's reports")
	if code := s.Run(t.Context(), []string{"--help"}, io.Discard, io.Discard); code != 0 {
		t.Fatalf("--help exits with code %d", code)
	}

	l := newLone(t)
	stop := l.start(s.Run, "--admin-token-file=mine")
	l.want("200", "POST /v1/snapshot", "")
	stop()
	if *own != "mine" {
		t.Errorf("the service's flag is %q", *own)
	}
}
