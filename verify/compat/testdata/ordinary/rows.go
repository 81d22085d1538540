package main

import (
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math/big"
	"net"
	"net/netip"
	"net/url"
	"strings"
	"time"

	"github.com/Masterminds/semver/v3"
	"github.com/google/uuid"
	"github.com/guregu/null/v5"
	"github.com/oklog/ulid/v2"
	"github.com/prometheus/common/model"
	"github.com/samber/mo"
	"github.com/shopspring/decimal"
)

var (
	id       = uuid.MustParse("6ba7b810-9dad-11d1-80b4-00c04fd430c8")
	day      = time.Date(2030, 1, 31, 12, 0, 0, 0, time.UTC)
	price    = decimal.RequireFromString("12.5")
	errTaken = errors.New("taken")
)

var rows = []row{
	argument("time.Time", day),
	argument("time.Duration", time.Minute),
	argument("*big.Int", new(big.Int).Lsh(big.NewInt(1), 80)),
	argument("*big.Rat", big.NewRat(1, 3)),
	argument("net.IP of four bytes", net.IPv4(192, 0, 2, 1).To4()),
	argument("netip.Prefix", netip.MustParsePrefix("192.0.2.0/24")),
	argument("url.Values", url.Values{"q": {"a&b"}}),
	argument("slog.Level", slog.LevelWarn),
	argument("sql.NullString", sql.NullString{String: "a", Valid: true}),
	argument("json.RawMessage with spaces", json.RawMessage(`{"a": 1}`)),
	argument("uuid.UUID", id),
	argument("uuid.NullUUID", uuid.NullUUID{UUID: id, Valid: true}),
	argument("ulid.ULID", ulid.MustParse("01ARZ3NDEKTSV4RRFFQ69G5FAV")),
	argument("decimal.Decimal", price),
	argument("null.String", null.StringFrom("a")),
	argument("null.Time", null.TimeFrom(day)),
	argument("mo.Option", mo.Some("a")),
	argument("*semver.Version", semver.MustParse("v1.2")),
	argument("model.Duration", model.Duration(90*time.Second)),
	argument("model.LabelSet", model.LabelSet{"job": "a"}),
	argument("model.SampleValue", model.SampleValue(0.5)),
	argument("string with a partial mask", card("4111111111111111")),
	argument("string that its marshaller puts in lower case", email("Ada@example.com")),
	argument("struct whose marshaller masks a string", Account{"ada", "hunter2"}),
	argument("struct with a changing member for display", task{"paint"}),

	result("uuid and decimal in any", []any{id, price}),
	result("big.Int in any", []any{*big.NewInt(7)}),
	result("semver.Version in any", []any{*semver.MustParse("1.2.3")}),
	result("formatting pointer receiver in any", []any{invoice{100.0 / 3, day}}),
	result("formatting pointer receiver in a map", map[string]invoice{"a": {100.0 / 3, day}}),
	result("masking pointer receiver in any", []any{job{[]string{"A", "B", "C", "PASSWORD=x", "E"}}}),
	result("embedded marshallers that write objects", struct {
		Account
		Audit
	}{Account{"ada", "hunter2"}, Audit{"bob"}}),
	result("embedded marshaller that writes a string", struct {
		Money
		Audit
	}{Money{1250}, Audit{"bob"}}),

	reply("model.Duration", model.Duration(time.Second)),
	reply("enumeration with only MarshalText", suit(1)),
	reply("string with a partial mask", card("4111111111111111")),

	matching("wrapped before a colon", fmt.Errorf("%w: seat 7", errTaken)),
	matching("wrapped without a colon", fmt.Errorf("%w by ada", errTaken)),
	matching("quoted after a colon", fmt.Errorf("no such seat: %v", errTaken)),

	state[decimal.Decimal]("decimal.Decimal", price),
	state[mo.Option[uuid.UUID]]("mo.Option of uuid.UUID", mo.Some(id)),
	state[order]("struct with an optional label", order{"new"}),
	state[Account]("struct whose marshaller masks a string", Account{"ada", "hunter2"}),
	state[int32]("int64 to int32", int64(7)),
	state[name]("unused field deleted", contact{Name: "ada"}),

	edit[int32, int64]("int32 to int64", "7"),
	edit[int64, int32]("int64 to int32, small value", "7"),
	edit[int64, int32]("int64 to int32, large value", "4294967296"),
	edit[int64, float64]("int64 to float64, small value", "7"),
	edit[int64, float64]("int64 to float64, large value", "9007199254740993"),
	edit[map[string]string, map[string]any]("map of strings to map of any", `{"color":"red"}`),
	edit[[]int, [2]int]("slice to array", "[1,2]"),
	edit[string, uuid.UUID]("string to uuid.UUID", `"`+id.String()+`"`),
	edit[string, uuid.UUID]("string to uuid.UUID, other text", `"ada"`),
	edit[float64, decimal.Decimal]("float64 to decimal.Decimal", "12.5"),
	edit[uuid.UUID, string]("uuid.UUID to string", `"`+id.String()+`"`),
	edit[contact, name]("unused field deleted", `{"Name":"ada","Fax":""}`),
	edit[contact, name]("used field deleted", `{"Name":"ada","Fax":"555"}`),
	edit[mo.Option[contact], mo.Option[name]]("used field deleted in mo.Option", `{"Name":"ada","Fax":"555"}`),
	edit[string, host]("new UnmarshalText that cuts the value", `"example.com:631"`),
}

// Programs declare types like these around the libraries.
type (
	card    string
	email   string
	host    string
	suit    int
	name    struct{ Name string }
	contact struct{ Name, Fax string }
	task    struct{ Title string }
	order   struct{ State string }
	job     struct{ Env []string }
	Account struct{ Name, Password string }
	Audit   struct{ By string }
	Money   struct{ Cents int }
	invoice struct {
		Total float64
		Due   time.Time
	}
)

func (c card) MarshalText() ([]byte, error)  { return []byte(c[:6] + "******" + c[12:]), nil }
func (e email) MarshalText() ([]byte, error) { return []byte(strings.ToLower(string(e))), nil }
func (s suit) MarshalText() ([]byte, error)  { return []byte([]string{"clubs", "hearts"}[s]), nil }
func (a Audit) MarshalJSON() ([]byte, error) { return json.Marshal(map[string]string{"By": a.By}) }
func (m Money) MarshalJSON() ([]byte, error) { return json.Marshal(fmt.Sprint(float64(m.Cents) / 100)) }

func (h host) MarshalText() ([]byte, error) { return []byte(h), nil }

func (h *host) UnmarshalText(text []byte) error {
	before, _, _ := strings.Cut(string(text), ":")
	*h = host(before)
	return nil
}

func (a Account) MarshalJSON() ([]byte, error) {
	return json.Marshal(map[string]string{"Name": a.Name, "Password": "***"})
}

var daysLeft = 100

func (t task) MarshalJSON() ([]byte, error) {
	daysLeft++
	return json.Marshal(map[string]any{"Title": t.Title, "days_left": daysLeft})
}

func (t *task) UnmarshalJSON(text []byte) error {
	return json.Unmarshal(text, &struct{ Title *string }{&t.Title})
}

func (o order) MarshalJSON() ([]byte, error) {
	members := map[string]string{"State": o.State}
	if o.State == "new" {
		members["label"] = "Awaiting payment"
	}
	return json.Marshal(members)
}

func (i *invoice) MarshalJSON() ([]byte, error) {
	return json.Marshal(map[string]string{"Total": fmt.Sprintf("%.2f", i.Total), "Due": i.Due.Format(time.DateOnly)})
}

func (j *job) MarshalJSON() ([]byte, error) {
	var env []string
	for _, e := range j.Env {
		if strings.HasPrefix(e, "PASSWORD=") {
			e = "PASSWORD=***"
		}
		env = append(env, e)
	}
	return json.Marshal(map[string][]string{"Env": env})
}
