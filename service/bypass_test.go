package service_test

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/service"
)

// These types have only a marshaller.
type (
	suit  int
	hexID []byte
	pin   int
	digit uint8
	Money struct {
		Cents    int64
		Currency string
	}
)

func (s suit) MarshalText() ([]byte, error) {
	return []byte([]string{"clubs", "hearts"}[s]), nil
}

func (h hexID) MarshalText() ([]byte, error) { return hex.AppendEncode(nil, h), nil }
func (pin) MarshalText() ([]byte, error)     { return []byte("****"), nil }

func (digit) MarshalText() ([]byte, error) { return []byte("*"), nil }

// grade reads back.
type grade uint8

func (g grade) MarshalText() ([]byte, error)     { return []byte{byte(g)}, nil }
func (g *grade) UnmarshalText(text []byte) error { *g = grade(text[0]); return nil }

func (m Money) MarshalJSON() ([]byte, error) {
	return fmt.Appendf(nil, `"%d.%02d %s"`, m.Cents/100, m.Cents%100, m.Currency), nil
}

// A reply is plain if its JSON reads back, and otherwise what its marshaller writes.
func TestRedisRepliesWithMarshallers(t *testing.T) {
	t.Parallel()
	cases := []struct {
		reply any
		want  string
	}{
		{span(time.Hour), ":3600000000000"}, {[]span{1}, "*1 :1"}, {lowered("ada"), "$3 ada"}, {slog.LevelWarn, ":4"},

		{suit(1), `$8 "hearts"`}, {lowered("Ada"), `$5 "ada"`}, {hexID("id7"), `$8 "696437"`}, {pin(0), `$6 "****"`},
		{[]pin{1234}, `*1 $6 "****"`}, {maskedString(""), `$5 "***"`}, {map[int]nulled{1: {"a"}}, `$10 {"1":null}`},

		{[]grade("AB"), "$2 AB"}, {[]digit("12"), `*2 $3 "*" $3 "*"`},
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

type invoice struct {
	Total float64
	Env   []string
}

func (i *invoice) MarshalJSON() ([]byte, error) {
	return json.Marshal(map[string]any{"Total": fmt.Sprintf("%.2f", i.Total), "Env": i.Env[:len(i.Env)-1]})
}

type invoiceError struct{ Details any }

func (*invoiceError) Error() string { return "unpaid" }

func TestMarshallerWithAPointerReceiver(t *testing.T) {
	t.Parallel()
	all := map[string]invoice{"a": {100.0 / 3, []string{"A=1", "PASSWORD=hunter2"}}}
	s := &service.Service[int]{Name: "bypass", Errors: map[string]error{"unpaid": &invoiceError{}}}
	events := service.Events[any](s, "invoices")
	service.Query(s, "typed", func(*int, struct{}) (map[string]invoice, error) { return all, nil })
	service.Query(s, "failed", func(*int, struct{}) (int, error) { return 0, &invoiceError{all} })
	service.Command(s, "untyped", func(_ *int, e service.Entry, _ struct{}) (map[string]any, error) {
		events.Emit(e, all)
		return map[string]any{"a": all["a"]}, nil
	})
	l := newLone(t)
	l.start(s.Run)

	for _, request := range []string{"GET /v1/call/typed", "GET /v1/call/failed", "POST /v1/call/untyped", "GET /v1/streams/invoices?from=1"} {
		l.want(`{"a":{"Env":["A=1"],"Total":"33.33"}}`, request, "")
	}
}

// Such a struct keeps the members that it has always had, with the values that the marshallers give them.
func TestStructThatEmbedsTwoMarshallers(t *testing.T) {
	t.Parallel()
	type both struct {
		redacted
		*Money
		Note string
	}
	s := &service.Service[both]{Name: "bypass", New: func() *both { return &both{redacted{"ada", "hunter2"}, nil, "paid"} }}
	service.Query(s, "both", func(b *both, _ struct{}) (*both, error) { return b, nil })
	service.Query(s, "priced", func(*both, struct{}) (any, error) { return both{Money: &Money{1250, "EUR"}}, nil })
	service.Query(s, "secret", func(b *both, _ struct{}) (string, error) { return b.Secret, nil })
	var log output
	l := newLone(t)
	l.start(func(ctx context.Context, args []string, out, _ io.Writer) int { return s.Run(ctx, args, out, &log) })

	l.want(`200 {"Name":"ada","Secret":"***","Note":"paid"}`, "GET /v1/call/both", "")
	l.want(`embeds *service_test.Money, which cannot be sent as plain fields`, "GET /v1/call/priced", "")
	l.want(`200 "hunter2"`, "GET /v1/call/secret", "")
	log.await(t, "give the field a name")
}

// till only adds a default, but Go promotes the method to the structs that embed it.
type till struct{ Currency string }

func (t *till) UnmarshalJSON(text []byte) error {
	type plain till
	t.Currency = "EUR"
	return json.Unmarshal(text, (*plain)(t))
}

func TestFieldBesideAnEmbeddedUnmarshal(t *testing.T) {
	t.Parallel()
	type deposit struct {
		till
		Amount int
	}
	s := &service.Service[int]{Name: "deposits"}
	events := service.Events[deposit](s, "deposits")
	put := service.Command(s, "put", func(_ *int, e service.Entry, d deposit) (deposit, error) {
		d.Amount = 5
		events.Emit(e, d)
		return d, nil
	})
	var log output
	l := newLone(t)
	l.start(func(ctx context.Context, args []string, out, _ io.Writer) int { return s.Run(ctx, args, out, &log) })
	const refusal = "skips the field Amount; give the embedded field a name"
	log.await(t, refusal)

	l.want(refusal, "POST /v1/call/put", `{"Currency":"USD","amount":7}`)
	l.want(`200 {"Currency":"EUR","Amount":5}`, "POST /v1/call/put", `{"Amount":0}`)
	if got, err := put.Call(t.Context(), l.client, deposit{till: till{"USD"}}); got != (deposit{till{"USD"}, 5}) {
		t.Errorf("the result has arrived as %+v; error: %v", got, err)
	}
	for update, err := range events.Watch(t.Context(), l.client, 1) {
		if err == nil || !strings.Contains(err.Error(), refusal) {
			t.Fatalf("the events have arrived as %+v; error: %v", update.Value, err)
		}
	}
}
