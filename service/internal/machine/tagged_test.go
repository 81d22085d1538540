package machine

import (
	"bytes"
	"encoding/json"
	"fmt"
	"log/slog"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/service/internal/schema"
)

const plaintext = "correct-horse"

type (
	// sealed omits its cache.
	sealed[T any] struct {
		text  string
		cache T
	}
	opened[T any] struct{ Opened T }
	hidden[T any] struct {
		Opened T `json:"-"`
	}
	// validated has only UnmarshalJSON.
	validated[T any] struct{ Token sealed[T] }

	// login writes a mask, but with the tag its JSON lacks that member.
	login       struct{ User, Password string }
	taggedLogin struct {
		User     string
		Password string `json:"-"`
	}
	plainLogin       login
	plainTaggedLogin taggedLogin
)

func (s sealed[T]) MarshalText() ([]byte, error)     { return []byte(s.text), nil }
func (s *sealed[T]) UnmarshalText(text []byte) error { s.text = string(text); return nil }

func (v *validated[T]) UnmarshalJSON(text []byte) error {
	return json.Unmarshal(text, (*struct{ Token sealed[T] })(v))
}

func (l login) MarshalJSON() ([]byte, error)        { return json.Marshal(plainLogin{l.User, "***"}) }
func (l *login) UnmarshalJSON(b []byte) error       { return json.Unmarshal(b, (*plainLogin)(l)) }
func (l taggedLogin) MarshalJSON() ([]byte, error)  { return json.Marshal(plainTaggedLogin(l)) }
func (l *taggedLogin) UnmarshalJSON(b []byte) error { return json.Unmarshal(b, (*plainTaggedLogin)(l)) }

func holding[S any](state S, version uint32) *Machine {
	d := &Definition{State: reflect.TypeFor[S](), Version: version, Hooks: func(State) Hooks { return Hooks{} }}
	m := must(New(d, &state, func() State { return new(S) }, time.Millisecond))
	m.StartRevised()
	return m
}

// takeOver restores a snapshot of a state in a build with the state Next. If that succeeds, the plaintext must be gone.
func takeOver[Next, Old any](t *testing.T, state Old, version uint32) error {
	t.Helper()
	old, next := holding(state, 1), holding(*new(Next), version)
	next.Transition.Store(schema.NewTransition(old.Definition.Schema(), next.Definition.Schema()))
	before := must(snapshotOf(old))
	if err := next.Restore(bytes.NewReader(before)); err != nil {
		return err
	}

	after := must(snapshotOf(next))
	if !bytes.Contains(before, []byte(plaintext)) || bytes.Contains(after, []byte(plaintext)) || !bytes.Contains(after, []byte("kept")) {
		t.Errorf("the snapshot %q has become %q", before, after)
	}
	if version == 1 && next.Digest() != old.Digest() {
		t.Error("the digests differ")
	}
	return old.Restore(bytes.NewReader(after))
}

func seal[T any](cache T) sealed[opened[T]] { return sealed[opened[T]]{"kept", opened[T]{cache}} }

func TestTagDropsOnlyOmittedText(t *testing.T) {
	type (
		two       struct{ A, B string }
		oneTagged struct {
			A string `json:"-"`
			B string
		}
		embedding       struct{ two }
		taggedEmbedding struct {
			two `json:"-"`
		}
	)
	const accepted, newVersion = "<nil>", "raise Service.Version"
	token := seal(plaintext)
	for name, c := range map[string]struct {
		err  error
		want string
	}{
		"string":   {takeOver[sealed[hidden[string]]](t, token, 1), accepted},
		"bytes":    {takeOver[sealed[hidden[[]byte]]](t, seal([]byte(plaintext)), 1), accepted},
		"pointer":  {takeOver[sealed[hidden[*string]]](t, seal(new(plaintext)), 1), accepted},
		"struct":   {takeOver[sealed[hidden[two]]](t, seal(two{B: plaintext}), 1), accepted},
		"embedded": {takeOver[sealed[taggedEmbedding]](t, sealed[embedding]{"kept", embedding{two{plaintext, "b"}}}, 1), accepted},

		"removed":     {takeOver[sealed[struct{}]](t, token, 1), `lacks the field "Opened"`},
		"renamed":     {takeOver[sealed[oneTagged]](t, token, 1), `lacks the field "Opened"`},
		"plain field": {takeOver[hidden[string]](t, opened[string]{plaintext}, 1), `lacks the field "Opened"`},
		"one of two":  {takeOver[[]sealed[oneTagged]](t, []sealed[two]{{"", two{B: "b"}}, {"", two{A: "a"}}}, 1), "also lose machine.oneTagged.B"},

		"mask":                   {takeOver[taggedLogin](t, login{"kept", plaintext}, 1), newVersion},
		"mask, new version":      {takeOver[taggedLogin](t, login{"kept", plaintext}, 2), accepted},
		"validated":              {takeOver[validated[hidden[string]]](t, validated[opened[string]]{token}, 1), newVersion},
		"validated, new version": {takeOver[validated[hidden[string]]](t, validated[opened[string]]{token}, 2), accepted},
	} {
		if !strings.Contains(fmt.Sprint(c.err), c.want) {
			t.Errorf("%s: %v, want %s", name, c.err, c.want)
		}
	}
}

func TestStoredTextIsLoggedOnce(t *testing.T) {
	var log strings.Builder
	m := holding([]login{{"ada", plaintext}, {"bob", plaintext}}, 1)
	m.Logger = slog.New(slog.NewTextHandler(&log, nil))
	must(snapshotOf(m))
	must(snapshotOf(m))

	got := log.String()
	named := strings.Contains(got, "machine.login.Password") && strings.Contains(got, `json:\"-\"`)
	if strings.Count(got, "\n") != 1 || !named || strings.Contains(got, plaintext) {
		t.Errorf("the log has %s", got)
	}
}
