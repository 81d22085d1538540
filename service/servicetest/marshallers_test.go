package servicetest

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"net/netip"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/service"
)

type (
	upstream struct{ Host, Password string }
	serial   struct{ N int }
	device   struct {
		serial
		Owner string
	}
	token           string
	maybe[T any]    struct{ value T }
	careful[T any]  struct{ value T }
	secondsAndTitle struct {
		Wait  time.Duration
		Title string
	}
)

func (u *upstream) MarshalJSON() ([]byte, error) {
	return json.Marshal(map[string]string{"Host": u.Host})
}

func (s serial) MarshalText() ([]byte, error) { return fmt.Appendf(nil, "SN-%d", s.N), nil }

func (s *serial) UnmarshalText(text []byte) error {
	_, err := fmt.Sscanf(string(text), "SN-%d", &s.N)
	return err
}

func (*token) MarshalJSON() ([]byte, error) { return []byte(`"***"`), nil }

func (m maybe[T]) MarshalJSON() ([]byte, error)     { return json.Marshal(m.value) }
func (m *maybe[T]) UnmarshalJSON(text []byte) error { return json.Unmarshal(text, &m.value) }
func (c careful[T]) MarshalJSON() ([]byte, error)   { return json.Marshal(&c.value) }

func (s secondsAndTitle) MarshalJSON() ([]byte, error) {
	return json.Marshal(map[string]any{"Wait": int(s.Wait.Seconds()), "Title": s.Title, "Label": "for display"})
}

// decimal would take hours to write with a large exponent.
type decimal struct {
	units    int
	exponent int32
}

func (d decimal) MarshalText() ([]byte, error) {
	scale := new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(d.exponent)), nil)
	return scale.Mul(scale, big.NewInt(int64(d.units))).MarshalText()
}

func reportsOf[A, R any](t *testing.T, accepted ...reflect.Type) string {
	s := &service.Service[int]{Name: "types"}
	service.Command(s, "call", func(*int, service.Entry, A) (r R, _ error) { return r, nil })
	var reports []string
	for _, f := range inspectMarshallers(definitionOf(t, s), accepted) {
		reports = append(reports, f.problem)
	}
	return strings.Join(reports, "\n")
}

func TestMarshallersAreReported(t *testing.T) {
	for want, got := range map[string]string{
		"drops or masks Password, so": reportsOf[[]upstream, int](t),
		"which drops Owner;":          reportsOf[int, struct{ Device *device }](t),
		"maybe[github.com/seaworthy-raft/seaworthy/service/servicetest.token] may reveal": reportsOf[int, maybe[token]](t),
		"add reflect.TypeFor[servicetest.token]() to Options.AcceptTypes":                 reportsOf[int, []maybe[token]](t),
	} {
		if !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}

	type ordinary struct {
		At      time.Time
		Address netip.Addr
		Amount  *big.Int
		Serial  serial
		Price   decimal
		Wrapped struct{ serial }
		Text    maybe[string]
		Timed   secondsAndTitle
	}
	type masking struct {
		Upstream upstream
		Tokens   map[string]token
		Careful  careful[token]
	}
	for _, got := range []string{reportsOf[ordinary, ordinary](t), reportsOf[int, masking](t),
		reportsOf[upstream, device](t, reflect.TypeFor[upstream](), reflect.TypeFor[device]())} {
		if got != "" {
			t.Error(got)
		}
	}
}

type (
	// triState is absent, null or a value.
	triState[T any] struct {
		Value      T
		Set, Valid bool
	}
	// nameOrID is a string or a number, and oneMember an object with one of its fields.
	nameOrID struct {
		Name *string
		ID   *int
	}
	oneMember nameOrID
	// tagged has the field that Kind names.
	tagged struct {
		Kind, Name string
		ID         int
	}
	// guarded writes its Value only if that is valid.
	guarded struct {
		Value int
		Valid bool
	}
	// login masks a field that it reads, and needs another.
	login struct {
		User     string
		Port     int    `json:",string"`
		Password string `json:"secret"`
	}
)

func (o triState[T]) MarshalJSON() ([]byte, error) {
	if !o.Valid {
		return []byte("null"), nil
	}
	return json.Marshal(o.Value)
}

func (o *triState[T]) UnmarshalJSON(text []byte) error {
	o.Set = true
	o.Valid = string(text) != "null"
	return json.Unmarshal(text, &o.Value)
}

func (u nameOrID) MarshalJSON() ([]byte, error) {
	if u.Name != nil {
		return json.Marshal(u.Name)
	}
	return json.Marshal(u.ID)
}

func (u *nameOrID) UnmarshalJSON(text []byte) error {
	if text[0] == '"' {
		return json.Unmarshal(text, &u.Name)
	}
	return json.Unmarshal(text, &u.ID)
}

func (u oneMember) MarshalJSON() ([]byte, error) {
	if u.Name != nil {
		return json.Marshal(map[string]*string{"Name": u.Name})
	}
	return json.Marshal(map[string]*int{"ID": u.ID})
}

func (u tagged) MarshalJSON() ([]byte, error) {
	if u.Kind == "name" {
		return json.Marshal(u.Name)
	}
	return json.Marshal(u.ID)
}

func (u *tagged) UnmarshalJSON(text []byte) error {
	if text[0] == '"' {
		u.Kind = "name"
		return json.Unmarshal(text, &u.Name)
	}
	u.Kind = "id"
	return json.Unmarshal(text, &u.ID)
}

func (g guarded) MarshalJSON() ([]byte, error) {
	type plain guarded
	if !g.Valid {
		return []byte("{}"), nil
	}
	return json.Marshal(plain(g))
}

func (l login) MarshalJSON() ([]byte, error) {
	type plain login
	l.Password = "***"
	return json.Marshal(plain(l))
}

func (l *login) UnmarshalJSON(text []byte) error {
	type plain login
	if err := json.Unmarshal(text, (*plain)(l)); err != nil || l.User != "" {
		return err
	}
	return errors.New("no user")
}

func TestOptionalsAndUnionsAreNotReported(t *testing.T) {
	type argument struct {
		Number    triState[int]
		Object    triState[struct{ Value, Other string }]
		Any       triState[any]
		Union     nameOrID
		Nested    triState[nameOrID]
		OneMember oneMember
		Tagged    tagged
		Guarded   guarded
	}
	if got := reportsOf[argument, argument](t); got != "" {
		t.Error(got)
	}

	// Neither an Unmarshal method nor an optional around it hides a type that does lose a field.
	const want = "servicetest.login drops or masks Password, so"
	if got := reportsOf[triState[login], int](t); !strings.Contains(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

type (
	hours   int
	days    int // it also reads hours
	minutes int // it reads hours as another number
)

func (h *hours) UnmarshalText(text []byte) error {
	_, err := fmt.Sscanf(string(text), "%dh", h)
	return err
}

func (d *days) UnmarshalText(text []byte) error {
	if _, err := fmt.Sscanf(string(text), "%dd", d); err == nil {
		*d *= 24
		return nil
	}
	return (*hours)(d).UnmarshalText(text)
}

func (m *minutes) UnmarshalText(text []byte) error {
	err := (*hours)(m).UnmarshalText(text)
	*m *= 60
	return err
}

func taking[A any](version uint32) *service.Service[int] {
	s := &service.Service[int]{Name: "taking", Version: version}
	service.Command(s, "take", func(n *int, _ service.Entry, _ struct{ Value []A }) (int, error) {
		*n++
		return *n, nil
	})
	return s
}

func TestArgumentsThatAreReadDifferently(t *testing.T) {
	for want, b := range map[string]builds[int, int]{
		"<nil>":                           buildsOf(t, taking[hours](1), taking[days](2)),
		"reads another value at $.Value[": buildsOf(t, taking[hours](1), taking[minutes](2)),
		`cannot replay take`:              buildsOf(t, taking[days](1), taking[hours](2)),
	} {
		if err := b.checkSuccessor(t); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%v, want %s", err, want)
		}
	}
}
