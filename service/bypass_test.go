package service_test

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/service"
)

// These types have only a marshaller, which hides nothing.
type (
	suit    int
	weekday uint8
	grade   string
	hexID   []byte
	tagList []string
	power   int
	ranking []string
	money   struct {
		Cents    int64
		Currency string
	}
	Period struct{ From time.Time }
)

func (s suit) MarshalText() ([]byte, error) {
	return []byte([]string{"clubs", "hearts"}[s]), nil
}

func (w weekday) MarshalJSON() ([]byte, error) { return json.Marshal(time.Weekday(w).String()) }
func (h hexID) MarshalText() ([]byte, error)   { return hex.AppendEncode(nil, h), nil }
func (l tagList) MarshalText() ([]byte, error) { return []byte(strings.Join(l, ",")), nil }
func (p Period) MarshalJSON() ([]byte, error)  { return json.Marshal(p.From.Unix()) }

func (r ranking) MarshalJSON() ([]byte, error) { return json.Marshal(slices.Sorted(slices.Values(r))) }

func (p power) MarshalText() ([]byte, error) {
	if p == 0 {
		return []byte("off"), nil
	}
	return []byte("on"), nil
}

func (g grade) MarshalText() ([]byte, error) {
	if g != "ok" {
		return nil, errors.New("unknown grade")
	}
	return []byte("satisfactory"), nil
}

func (m money) MarshalJSON() ([]byte, error) {
	return fmt.Appendf(nil, `"%d.%02d %s"`, m.Cents/100, m.Cents%100, m.Currency), nil
}

// These hide all or a part.
type (
	pin         int
	account     int64
	fingerprint string
	prefixed    string
	decade      int
)

func (pin) MarshalText() ([]byte, error)        { return []byte("****"), nil }
func (a account) MarshalText() ([]byte, error)  { return fmt.Append(nil, "*", int64(a%10000)), nil }
func (d decade) MarshalText() ([]byte, error)   { return fmt.Append(nil, int(d/10), "x"), nil }
func (p prefixed) MarshalText() ([]byte, error) { return []byte(p[:3] + "..."), nil }

func (f fingerprint) MarshalText() ([]byte, error) {
	return fmt.Appendf(nil, "%.4x", sha256.Sum256([]byte(f))), nil
}

// The replies without a secret are those of v0.3.0.
func TestRedisRepliesWithMarshallers(t *testing.T) {
	t.Parallel()
	cases := []struct {
		reply any
		want  string
	}{
		{suit(0), ":0"}, {suit(1), ":1"}, {weekday(6), ":6"}, {[]suit{1}, "*1 :1"}, {span(time.Hour), ":3600000000000"},
		{grade("ok"), "$2 ok"}, {lowered("Ada"), "$3 Ada"}, {hexID("id7"), "$3 id7"}, {tagList{"a", "bc"}, "*2 $1 a $2 bc"},
		{power(0), ":0"}, {power(1), ":1"}, {ranking{"b2", "b1"}, "*2 $2 b2 $2 b1"}, {lowered("Ada’s"), "$7 Ada’s"},

		{pin(0), `$6 "****"`}, {[]pin{1234}, `*1 $6 "****"`}, {account(55551234), `$7 "*1234"`},
		{maskedString(""), `$5 "***"`}, {prefixed("hunter"), `$8 "hun..."`}, {fingerprint("hunter"), `$10 "e9a63a4e"`},
		{decade(20), `$4 "2x"`}, {decade(29), `$4 "2x"`}, {power(7), `$4 "on"`},
	}
	s := &service.Service[int]{Name: "replies", Setup: func(r *service.Replica) error {
		r.HandleRedis("case", func(_ context.Context, args []string) (any, error) { return cases[len(args)].reply, nil })
		return nil
	}}
	l := newLone(t)
	l.start(s.Run)

	for i, c := range cases {
		if got := l.redis("AUTH "+token, "CASE"+strings.Repeat(" x", i)); got != "+OK "+c.want {
			t.Errorf("%T: got %s, want %s", c.reply, got, c.want)
		}
	}
}

type lamp struct {
	Name  string
	Power power
}

func (l *lamp) MarshalJSON() ([]byte, error) {
	return json.Marshal(map[string]any{"label": "Lamp " + l.Name, "state": l.Power})
}

// JSON does not call this marshaller, which hides nothing, whatever the characters of the name.
func TestValueInAnInterface(t *testing.T) {
	t.Parallel()
	s := &service.Service[int]{Name: "bypass"}
	service.Query(s, "lamp", func(_ *int, name string) ([]any, error) { return []any{lamp{name, 1}}, nil })
	l := newLone(t)
	l.start(s.Run)

	for _, name := range []string{`"Ada"`, `"Tom & Jerry"`, `"Ada’s"`, `"東京"`} {
		l.want(`200 [{"Name":`+name+`,"Power":"on"}]`, "POST /v1/call/lamp", name)
	}
}

// Such a struct keeps the JSON that it has always had, except for what its marshallers hide.
func TestStructThatEmbedsTwoMarshallers(t *testing.T) {
	t.Parallel()
	type both struct {
		redacted
		money
		*Period
		Note string
	}
	s := &service.Service[both]{Name: "bypass", New: func() *both {
		return &both{redacted{"ada", "hunter2"}, money{1250, "EUR"}, nil, "paid"}
	}}
	service.Query(s, "both", func(b *both, _ struct{}) (*both, error) { return b, nil })
	service.Query(s, "dated", func(*both, struct{}) (any, error) {
		return both{Period: &Period{time.Unix(86400, 0).UTC()}}, nil
	})
	service.Query(s, "secret", func(b *both, _ struct{}) (string, error) { return b.Secret, nil })
	l := newLone(t)
	l.start(s.Run)

	l.want(`200 {"Name":"ada","Secret":"***","Cents":1250,"Currency":"EUR","Note":"paid"}`, "GET /v1/call/both", "")
	l.want(`"From":"1970-01-02T00:00:00Z"`, "GET /v1/call/dated", "")
	l.want(`200 "hunter2"`, "GET /v1/call/secret", "")
}
