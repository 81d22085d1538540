package service_test

import (
	"bytes"
	"encoding/json"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/service"
)

// These types pass their contents on to encoding/json, which skips an unknown field and rounds a number silently.
type (
	optional[T any]  struct{ value *T }
	oneOrMany[T any] []T
	displayed[T any] struct{ A T }
)

func (o optional[T]) MarshalJSON() ([]byte, error)   { return json.Marshal(o.value) }
func (o *optional[T]) UnmarshalJSON(b []byte) error  { return json.Unmarshal(b, &o.value) }
func (l oneOrMany[T]) MarshalJSON() ([]byte, error)  { return json.Marshal([]T(l)) }
func (l *oneOrMany[T]) UnmarshalJSON(b []byte) error { return json.Unmarshal(b, (*[]T)(l)) }
func (d displayed[T]) MarshalJSON() ([]byte, error)  { return json.Marshal(map[string]T{"A": d.A}) }

// redacted is credentials in a later build.
type redacted credentials

func (r redacted) MarshalJSON() ([]byte, error) { return json.Marshal(credentials{r.Name, "***"}) }

// sealed is like redacted, but has methods in both directions, which decide what snapshots keep.
type sealed credentials

func (s sealed) MarshalJSON() ([]byte, error)     { return redacted(s).MarshalJSON() }
func (s *sealed) UnmarshalJSON(text []byte) error { return json.Unmarshal(text, (*credentials)(s)) }

func TestChangesBehindMethods(t *testing.T) {
	t.Parallel()
	type (
		item    struct{ A int64 }
		renamed struct{ B int64 }
		tagged  struct {
			B int64 `json:"A"`
		}
	)
	const large = "9007199254740993"
	for name, c := range map[string]struct {
		old, next      func(uint32, bool) runFunc
		value, refusal string
	}{
		"private field": {keeping[optional[item]], keeping[optional[renamed]], `{"A":7}`, ".A is gone"},
		"number":        {keeping[optional[int64]], keeping[optional[float64]], large, "to float64"},
		"list":          {keeping[oneOrMany[item]], keeping[oneOrMany[renamed]], `[{"A":7}]`, ".A is gone"},
		"new method":    {keeping[[]item], keeping[oneOrMany[renamed]], `[{"A":7}]`, ".A is gone"},
		"tag":           {keeping[optional[item]], keeping[optional[tagged]], `{"A":7}`, ""},
		"state":         {storing[optional[item]], storing[optional[renamed]], `{"A":7}`, ".A is gone"},
		"state's list":  {storing[oneOrMany[item]], storing[oneOrMany[renamed]], `[{"A":7}]`, ".A is gone"},
		"only Marshal":  {storing[displayed[int64]], storing[displayed[float64]], `{"A":` + large + "}", "type float64"},
		"new mask":      {storing[credentials], storing[sealed], `{"Secret":"hunter2"}`, `"Secret"`},
		"new Marshal":   {storing[item], storing[displayed[int64]], `{"A":7}`, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := newLone(t)
			stop := l.start(c.old(1, false))
			l.want("200", "POST /v1/call/put", `{"Value":`+c.value+`}`)
			l.want("200", "POST /v1/snapshot", "")
			l.want("200", "POST /v1/call/put", `{"Value":`+c.value+`}`)
			want := l.ask("GET /v1/call/all", "")
			stop()

			got, refusal := l.tryBuild(c.next(1, false))
			if !strings.Contains(refusal, c.refusal) || (c.refusal == "" && got != want) || strings.Contains(refusal, "hunter2") {
				t.Errorf("the old build had %s, and the new one has %s%s", want, got, refusal)
			}
			if got, refusal := l.tryBuild(c.old(1, false)); got != want {
				t.Errorf("the old build now has %s, and had %s; %s", got, want, refusal)
			}
		})
	}
}

// storing is like keeping, but only the state has type T.
func storing[T any](version uint32, _ bool) runFunc {
	s := &service.Service[[]T]{Name: "keeping", Version: version}
	service.Command(s, "put", func(all *[]T, _ service.Entry, a struct{ Value json.RawMessage }) (int, error) {
		var value T
		must(0, json.Unmarshal(a.Value, &value))
		*all = append(*all, value)
		return len(*all), nil
	})
	service.Query(s, "all", func(all *[]T, _ struct{}) ([]T, error) { return *all, nil })
	return s.Run
}

func TestInspectOfDurableStateChecksTheVersion(t *testing.T) {
	t.Parallel()
	old := newFileSum(new(atomic.Int64))
	next := newFileSum(new(atomic.Int64))
	next.Version = 2
	service.Query(next, "upgraded", func(*fileSum, struct{}) (bool, error) { return true, nil }).Since(2)

	l := newLone(t)
	inspect := func(path string) {
		t.Helper()
		for want, s := range map[int]*service.Service[fileSum]{0: next, 3: old} {
			var out bytes.Buffer
			code := s.Run(t.Context(), []string{"inspect", l.dir + path}, &out, t.Output())
			if code != want || !json.Valid(out.Bytes()) || !strings.Contains(out.String(), `"omitted": "the state`) {
				t.Errorf("%s: exit code %d, want %d and a word on the state:\n%s", path, code, want, &out)
			}
		}
	}

	stop := l.start(next.Run)
	eventually(t, "version 2", func() bool { return l.ask("GET /v1/call/upgraded", "") == "200 true" })
	stop()
	inspect("/data")

	l.start(next.Run)
	var backup bytes.Buffer
	admin := must(client.New(client.Config{Addresses: []string{l.web}, Token: token}))
	defer admin.Close()
	must(admin.Backup(t.Context(), &backup))
	must(0, os.WriteFile(l.dir+"/backup", backup.Bytes(), 0o600))
	inspect("/backup")
}
