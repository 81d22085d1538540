package service_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/service"
)

// Each of these types keeps a secret from clients in another way.
type (
	maskedString string
	maskedBytes  []byte
	maskedKey    struct{ Name, Secret string }
	nulled       struct{ Secret string }
	omitted      struct{ Secret string }
	profile      struct{ Name, Secret, hash string }
	credentials  struct{ Name, Secret string }
	promoting    struct {
		maskedString
		Secret string
	}
	shadowing struct {
		credentials
		Secret *struct{} `json:",omitempty"`
	}
	// encoding/json bypasses the marshallers of these, and that of a nulled in an interface.
	stacked struct {
		redacted
		*LastDigits
	}
	LastDigits struct{ Card string }
	dated      struct {
		time.Time
		Masked maskedString
		secret string
	}
)

func (maskedString) MarshalJSON() ([]byte, error)    { return []byte(`"***"`), nil }
func (maskedBytes) MarshalText() ([]byte, error)     { return []byte("AAAA"), nil }
func (k maskedKey) MarshalText() ([]byte, error)     { return []byte(k.Name), nil }
func (k *maskedKey) UnmarshalText(text []byte) error { k.Name = string(text); return nil }
func (*nulled) MarshalJSON() ([]byte, error)         { return []byte("null"), nil }
func (omitted) IsZero() bool                         { return true }

func (l LastDigits) MarshalJSON() ([]byte, error) {
	return json.Marshal(map[string]string{"Card": "*" + l.Card[max(len(l.Card)-4, 0):]})
}

func (p profile) MarshalJSON() ([]byte, error) {
	return json.Marshal(map[string]any{"Name": p.Name, "HasPassword": p.hash != ""})
}

type dossier struct {
	Text      string
	String    maskedString
	Bytes     maskedBytes
	Nulled    *nulled
	Omitted   omitted `json:",omitzero"`
	Tagged    string  `json:"-"`
	Profile   profile
	Shadowing shadowing
	Stacked   stacked
	Any       any
	ByKey     map[maskedKey]string
	ByText    map[string]*dossier
	List      []dossier
}

// cover has the kinds of embedding that only a result may have.
type cover struct {
	Dossier   dossier
	Dated     *dated
	Promoting any
}

type dossierError struct{ Dossier dossier }

func (*dossierError) Error() string { return "refused" }

// drawDossier mixes secrets with plain values that JSON changes, which must not take the secrets along.
func drawDossier(r *rand.Rand, secret string, depth int) dossier {
	text := func() string { return []string{"", "a", "b", "c", "d", "caf\xc3"}[r.IntN(6)] }
	d := dossier{Text: text()}
	for range depth + 1 {
		switch r.IntN(10 + 2*min(depth, 1)) {
		case 0:
			d.String = maskedString(secret)
		case 1:
			d.Bytes = maskedBytes(secret)
		case 2:
			d.Nulled = &nulled{secret}
		case 3:
			d.Omitted.Secret = secret
		case 4:
			d.Tagged = secret
		case 5:
			d.Profile = profile{text(), secret, secret}
		case 6:
			d.Shadowing.credentials = credentials{text(), secret}
		case 7:
			d.Any = []any{text(), maskedString(secret), &profile{"", secret, secret}, nulled{secret},
				map[string]nulled{"a": {secret}}}
		case 8:
			d.ByKey = map[maskedKey]string{{"ada", secret}: text()}
		case 9:
			d.Stacked = stacked{redacted{"ada", secret}, &LastDigits{secret + "4242"}}
		case 10:
			d.ByText = map[string]*dossier{text(): new(drawDossier(r, secret, depth-1))}
		default:
			d.List = append(d.List, drawDossier(r, secret, depth-1))
		}
	}
	return d
}

// output collects what a replica logs.
type output struct {
	mu   sync.Mutex
	text strings.Builder
}

func (o *output) Write(b []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.Write(b)
}

func (o *output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.String()
}

// await waits for a text, because a replica writes its log asynchronously.
func (o *output) await(t *testing.T, text string) {
	t.Helper()
	eventually(t, "a log line with "+text, func() bool { return strings.Contains(o.String(), text) })
}

// Two values that differ only in their secrets must give the same bytes, so no encoding of a secret can go unnoticed.
func TestNothingHiddenLeavesTheServer(t *testing.T) {
	t.Parallel()
	secrets := []string{"hunter2\xff", "correct horse battery"}
	draw := func(a [2]uint64) cover {
		r := rand.New(rand.NewPCG(a[0], 1))
		secret := secrets[a[1]]
		return cover{drawDossier(r, secret, 3), &dated{Masked: maskedString(secret), secret: secret}, promoting{"", secret}}
	}

	s := &service.Service[int]{Name: "secrets", Errors: map[string]error{"refused": &dossierError{}}}
	events := service.Events[dossier](s, "dossiers")
	get := service.Query(s, "get", func(_ *int, a [2]uint64) (cover, error) { return draw(a), nil })
	service.Query(s, "last", func(last *int, _ struct{}) (int, error) { return *last, nil })
	emit := service.Command(s, "emit", func(last *int, e service.Entry, a [2]uint64) (cover, error) {
		*last = int(e.Index)
		events.Emit(e, draw(a).Dossier)
		return draw(a), nil
	})
	service.Command(s, "fail", func(_ *int, _ service.Entry, a [2]uint64) (int, error) {
		return 0, &dossierError{draw(a).Dossier}
	})
	s.Setup = func(r *service.Replica) error {
		r.HandleRedis("masks", func(_ context.Context, args []string) (any, error) {
			secret := secrets[len(args)]
			return []any{maskedString(secret), maskedBytes(secret), nulled{secret},
				stacked{redacted: redacted{"ada", secret}}, map[string]nulled{"a": {secret}}}, nil
		})
		return nil
	}

	var log output
	l := newLone(t)
	l.start(func(ctx context.Context, args []string, out, _ io.Writer) int { return s.Run(ctx, args, out, &log) })
	indexes := regexp.MustCompile(`"(index|next|oldest)":\d+|index=\d+|time=\S+`)
	lostEvents := regexp.MustCompile(`.*stream=dossiers.*`)
	const accept = "Accept: application/vnd.seaworthy.corrected+json"

	for seed := range testsize.Scale[uint64](8, 40, 1000) {
		var seen [2]string
		for i := range secrets {
			argument := fmt.Sprintf("[%d,%d]", seed, i)
			for _, name := range []string{"get", "fail", "emit"} {
				seen[i] += l.ask("POST /v1/call/"+name, argument, accept) + "\n"
			}
			last := l.ask("GET /v1/call/last", "")[len("200 "):]
			seen[i] += l.ask("GET /v1/streams/dossiers?wait=1s&from="+last, "")
			seen[i] += l.redis("AUTH "+token, "CALL get "+argument, "MASKS"+strings.Repeat(" x", i)) // with its length
			if strings.Contains(seen[i], `"compacted"`) {
				lost := regexp.MustCompile(`.*stream=dossiers index=` + last + ` .*`)
				eventually(t, "the log's line about a lost event", func() bool { return lost.MatchString(log.String()) })
				seen[i] += lost.FindString(log.String())
			}
			seen[i] = indexes.ReplaceAllString(seen[i], "")
		}
		if seen[0] != seen[1] || !strings.Contains(seen[0], `"corrections"`) {
			t.Fatalf("seed %d: the secrets make a difference, or there are no corrections:\n%s\n\n%s", seed, seen[0], seen[1])
		}

		a := [2]uint64{seed, 0}
		waited := must(get.Wait(t.Context(), l.client, a, service.Update[cover]{}))
		for _, got := range []cover{must(get.Call(t.Context(), l.client, a)), must(emit.Call(t.Context(), l.client, a)), waited.Value} {
			if want := draw(a).Dossier.Text; got.Dossier.Text != want || got.Dated.Masked != "***" {
				t.Fatalf("seed %d: the Go client has received %q and %q, want %q and the mask", seed, got.Dossier.Text, got.Dated.Masked, want)
			}
		}
	}
	if text := log.String(); strings.Contains(text, "hunter") || strings.Contains(text, "horse") || !lostEvents.MatchString(text) {
		t.Errorf("the log has a secret, or no lost event:\n%s", text)
	}
}
