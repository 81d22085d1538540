package service_test

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/service"
)

func TestOwnRouteNeedsTheTokenAtEveryPath(t *testing.T) {
	t.Parallel()
	s := *Service
	s.Setup = func(r *service.Replica) error {
		r.Handle("POST /{key}", http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
		return nil
	}
	l := newLone(t)
	l.start(s.Run)

	const anonymous = "Authorization: "
	for _, path := range []string{"/livez", "/readyz"} {
		l.want("401", "POST "+path, "", anonymous)
		l.want("200", "POST "+path, "")
		l.want("200", "GET "+path, "", anonymous)
		l.want("405", "PUT "+path, "", anonymous)
	}
}

// vault has default snapshots, and ownVault is the same state in a later build.
type (
	vault struct {
		Opened  time.Time
		Keys    map[string]maskedString
		Signer  *parsedSecret
		Uses    map[parsedSecret]int
		balance int
	}
	ownVault vault

	parsedSecret struct{ text string }
)

func (parsedSecret) MarshalText() ([]byte, error)       { return []byte("***"), nil }
func (s *parsedSecret) UnmarshalText(text []byte) error { s.text = string(text); return nil }

func (v *ownVault) Snapshot() io.WriterTo     { return bytes.NewReader(must(json.Marshal(v))) }
func (v *ownVault) Restore(r io.Reader) error { return json.NewDecoder(r).Decode(v) }
func (*ownVault) Digest() uint64              { return 0 }

func vaultBuild[S vault | ownVault](filled vault) runFunc {
	s := &service.Service[S]{Name: "vault"}
	service.Command(s, "fill", func(state *S, _ service.Entry, _ struct{}) (int, error) {
		*state = S(filled)
		return 0, nil
	})
	service.Query(s, "all", func(state *S, _ struct{}) (bool, error) {
		v := vault(*state)
		return v.balance == filled.balance && v.Keys["ada"] == filled.Keys["ada"] &&
			reflect.DeepEqual(v.Signer, filled.Signer) && maps.Equal(v.Uses, filled.Uses) && v.Opened.Equal(filled.Opened), nil
	})
	return s.Run
}

func TestNewSnapshotterGetsAllDataOrRefuses(t *testing.T) {
	t.Parallel()
	for lost, filled := range map[string]vault{
		".balance": {balance: 77},
		".Keys":    {Keys: map[string]maskedString{"ada": "hunter2"}},
		".Signer":  {Signer: &parsedSecret{"hunter2"}},
		".Uses":    {Uses: map[parsedSecret]int{{"hunter2"}: 1}},
		"":         {Opened: time.Unix(77, 0).In(time.FixedZone("CET", 3600))},
	} {
		for _, flags := range [][]string{nil, {"--max-cluster-version=1"}} { // these write different formats
			if (lost == ".Signer" || lost == ".Uses") && flags != nil { // only revision 4 stores more than their masks
				continue
			}
			t.Run(lost, func(t *testing.T) {
				t.Parallel()
				l := newLone(t)
				stop := l.start(vaultBuild[vault](filled), flags...)
				l.want("200", "POST /v1/call/fill", "")
				l.want("200", "POST /v1/snapshot", "")
				stop()

				got, refusal := l.tryBuild(vaultBuild[ownVault](filled), flags...)
				if !strings.Contains(refusal, lost) || strings.Contains(refusal, "hunter2") {
					t.Fatalf("the next build answers %q, and its refusal is %q", got, refusal)
				}
				if lost != "" {
					got, refusal = l.tryBuild(vaultBuild[vault](filled), flags...)
				}
				if got != "200 true" {
					t.Errorf("the data is gone: %s%s", got, refusal)
				}
			})
		}
	}
}

type (
	checkedInt   int64
	checkedFloat float64
)

func (c *checkedInt) UnmarshalJSON(text []byte) error   { return json.Unmarshal(text, (*int64)(c)) }
func (c *checkedFloat) UnmarshalJSON(text []byte) error { return json.Unmarshal(text, (*float64)(c)) }

func TestNumberWithMethodsIsNotRounded(t *testing.T) {
	t.Parallel()
	const number = "9007199254740993"
	for _, old := range []runFunc{keeping[int64](1, false), keeping[checkedInt](1, false)} {
		l := newLone(t)
		stop := l.start(old)
		l.want("200", "POST /v1/call/put", `{"Value":`+number+`}`)
		stop()

		if got, refusal := l.tryBuild(keeping[checkedFloat](1, false)); !strings.Contains(refusal, "argument.Value") {
			t.Errorf("a build that rounds answers %q, and its refusal is %q", got, refusal)
		}
		if got, refusal := l.tryBuild(keeping[checkedInt](1, false)); !strings.Contains(got, number) {
			t.Errorf("a build that fits answers %q, and its refusal is %q", got, refusal)
		}
	}
}

func TestCorrectionsDoNotBypassMarshallers(t *testing.T) {
	t.Parallel()
	type report struct {
		time.Time
		ByName map[string]nulled
		Lists  []map[int][1]nulled
	}
	reports := map[string]report{
		"map":    {ByName: map[string]nulled{"ada": {"hunter2"}}},
		"nested": {Lists: []map[int][1]nulled{{1: {{"hunter2"}}}}},
	}
	s := &service.Service[int]{Name: "secrets"}
	service.Query(s, "get", func(_ *int, name string) (report, error) { return reports[name], nil })
	l := newLone(t)
	l.start(s.Run)

	for name := range reports {
		got := l.ask("POST /v1/call/get", `"`+name+`"`, "Accept: application/vnd.seaworthy.corrected+json")
		if !strings.HasPrefix(got, "200") || strings.Contains(got, "hunter2") {
			t.Errorf("%s: %s", name, got)
		}
	}
}

// neverNull writes [] for nil.
type neverNull []string

func (n neverNull) MarshalJSON() ([]byte, error) { return json.Marshal(append([]string{}, n...)) }

func TestEmptyRedisListStaysAList(t *testing.T) {
	t.Parallel()
	s := *Service
	s.Setup = func(r *service.Replica) error {
		r.HandleRedis("list", func(context.Context, []string) (any, error) { return neverNull(nil), nil })
		return nil
	}
	l := newLone(t)
	l.start(s.Run)

	if got := l.redis("AUTH "+token, "LIST"); got != "+OK *0" {
		t.Errorf("the replies are %s", got)
	}
}
