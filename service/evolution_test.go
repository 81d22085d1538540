package service_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/core/digest"
	"github.com/seaworthy-raft/seaworthy/service"
)

// files returns a hash of each file in the data directory.
func (l *lone) files() map[string]uint64 {
	sums := map[string]uint64{}
	must(0, filepath.WalkDir(filepath.Join(l.dir, "data"), func(path string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			sums[path] = digest.Bytes(1, must(os.ReadFile(path)))
		}
		return err
	}))
	return sums
}

// tryBuild starts a build, and stops it again. It returns the answer of the query "all", or the output of a refusal,
// which must have changed no file.
func (l *lone) tryBuild(run runFunc, flags ...string) (answer, refusal string) {
	l.t.Helper()
	before := l.files()
	answer, refusal = l.tryChanging(run, flags...)
	if refusal != "" && !maps.Equal(before, l.files()) {
		l.t.Errorf("a refusal has changed files: %s", refusal)
	}
	return answer, refusal
}

// tryChanging is like tryBuild, but the replica may halt after it has started.
func (l *lone) tryChanging(run runFunc, flags ...string) (answer, refusal string) {
	l.t.Helper()
	var log output
	var code int
	exited, exit := context.WithCancel(context.Background())
	ctx, stop := context.WithCancel(l.t.Context())
	go func() {
		defer exit()
		code = run(ctx, append([]string{"start", "--id=1", "--dir", l.dir + "/data", "--member=1=" + l.peers + "," + l.web}, flags...), io.Discard, &log)
	}()
	eventually(l.t, "an answer or an exit", func() bool {
		answer = l.ask("GET /v1/call/all", "")
		return strings.HasPrefix(answer, "200") || exited.Err() != nil
	})
	stop()
	<-exited.Done()

	if code == 0 {
		return answer, ""
	}
	if code != 3 {
		l.t.Errorf("a refusal with exit code %d: %s", code, &log)
	}
	return "", log.String()
}

// keeping returns a service that keeps its arguments: as they are, or else as JSON, so that only the argument has type T.
func keeping[T any](version uint32, inState bool) runFunc {
	if !inState {
		s, _ := keepingJSON[T](version, "put")
		return s.Run
	}
	return keepingTyped[T](version).Run
}

func keepingTyped[T any](version uint32) *service.Service[[]T] {
	s := &service.Service[[]T]{Name: "keeping", Version: version}
	service.Command(s, "put", func(all *[]T, _ service.Entry, a struct{ Value T }) (int, error) {
		*all = append(*all, a.Value)
		return len(*all), nil
	})
	service.Query(s, "all", func(all *[]T, _ struct{}) ([]T, error) { return *all, nil })
	return s
}

func keepingJSON[T any](version uint32, name string) (*service.Service[[]string], service.Op[struct{ Value T }, int]) {
	s := &service.Service[[]string]{Name: "keeping", Version: version}
	service.Query(s, "all", func(all *[]string, _ struct{}) ([]string, error) { return *all, nil })
	return s, service.Command(s, name, func(all *[]string, _ service.Entry, a struct{ Value T }) (int, error) {
		*all = append(*all, string(must(json.Marshal(a.Value))))
		return len(*all), nil
	})
}

// The log alone must keep a build out, because the directories of earlier releases have no schema.
func TestUnreadableLogIsRefused(t *testing.T) {
	t.Parallel()
	type guest struct{ From string }
	old := keeping[guest](1, false)
	l := newLone(t)
	stop := l.start(old)
	l.want("200", "POST /v1/call/put", `{"Value":{"From":"hunter2"}}`)
	stop()
	must(0, os.Remove(l.dir+"/data/schema.json"))

	late, put := keepingJSON[guest](2, "put")
	put.Since(2)
	renamed, _ := keepingJSON[guest](1, "add")
	for want, run := range map[string]runFunc{
		"remove Since":        late.Run,
		"lacks that command":  renamed.Run,
		"the field Value":     keeping[int64](2, false),
		`the field "From"`:    keeping[struct{ A int64 }](1, false),
		"an Unmarshal method": keeping[struct{ From netip.Addr }](2, false),
	} {
		_, refusal := l.tryBuild(run)
		if !strings.Contains(refusal, want) || !strings.Contains(refusal, `"put" of entry`) || strings.Contains(refusal, "hunter2") {
			t.Errorf("want a refusal with %q and without the argument, got %q", want, refusal)
		}
	}
	if got, refusal := l.tryBuild(old); !strings.Contains(got, "hunter2") {
		t.Errorf("the old build answers %s; %s", got, refusal)
	}
}

// Builds of later versions may accept new fields while an earlier version is still in effect.
func TestRollbackPastANewField(t *testing.T) {
	t.Parallel()
	l := newLone(t)
	builds := []runFunc{keeping[struct{ A int64 }](1, false), keeping[struct{ A int64 }](2, false)}
	for _, run := range builds {
		l.start(run, "--max-cluster-version=1")()
	}
	stop := l.start(keeping[struct{ A, B int64 }](3, false), "--max-cluster-version=1")
	l.want("200", "POST /v1/call/put", `{"Value":{"A":77,"B":0}}`)
	stop()

	for _, run := range slices.Backward(builds) {
		if got, refusal := l.tryBuild(run, "--max-cluster-version=1"); !strings.Contains(got, "77") {
			t.Errorf("an earlier build answers %s; %s", got, refusal)
		}
	}
}

type roster struct {
	scores map[string]int
	Key    maskedString
	Names  []string `json:"-"` // sorted
}

func newRoster(panicsAt string) *service.Service[roster] {
	s := &service.Service[roster]{
		Name:    "roster",
		New:     func() *roster { return &roster{scores: map[string]int{}, Key: "hunter2"} },
		Rebuild: func(r *roster) { r.Names = slices.Sorted(maps.Keys(r.scores)) },
	}
	service.Command(s, "add", func(r *roster, _ service.Entry, name string) ([]string, error) {
		at, found := slices.BinarySearch(r.Names, name)
		if found {
			return nil, errors.New("taken")
		}
		if name == panicsAt {
			panic("oops")
		}
		r.scores[name] = len(name)
		r.Names = slices.Insert(r.Names, at, name)
		return r.Names, nil
	})
	return s
}

func TestInspect(t *testing.T) {
	t.Parallel()
	l := newLone(t)
	inspect := func(run runFunc, path string, wantCode int, wants ...string) {
		t.Helper()
		var out, compact, log bytes.Buffer
		code := run(t.Context(), []string{"inspect", filepath.Join(l.dir, path)}, &out, &log)
		err := json.Compact(&compact, out.Bytes())
		if code != wantCode || (out.Len() > 0 && err != nil) ||
			slices.ContainsFunc(wants, func(want string) bool { return !strings.Contains(compact.String(), want) }) {
			t.Errorf("%s: want exit code %d and %q, got %d:\n%s%s", path, wantCode, wants, code, &out, &log)
		}
	}

	run := newRoster("").Run
	stop := l.start(run)
	l.want("200", "POST /v1/call/add", `"cy"`)
	l.want("200", "POST /v1/snapshot", "")
	var backup bytes.Buffer
	admin := must(client.New(client.Config{Addresses: []string{l.web}, Token: token}))
	defer admin.Close()
	must(admin.Backup(t.Context(), &backup))
	must(0, os.WriteFile(l.dir+"/backup", backup.Bytes(), 0o600))
	must(0, os.WriteFile(l.dir+"/cut", backup.Bytes()[:backup.Len()-1], 0o600))
	l.want("200", "POST /v1/call/add", `"ada"`)
	l.want("422", "POST /v1/call/add", `"cy"`)
	inspect(run, "data", 1)
	stop()

	before := l.files()
	inspect(run, "data", 0, `"name":"add","argument":"ada","result":["ada","cy"]}`, `"argument":"cy","rejected":"taken"}`,
		`"state":{"scores":{"ada":3,"cy":2},"Key":"***"}`)
	inspect(run, "backup", 0, `"commands":[]`, `"scores":{"cy":2}`)
	inspect(run, "cut", 1)
	inspect(run, ".", 1)
	inspect(newRoster("ada").Run, "data", 3, `"argument":"ada"}]`, `the command \"add\" of entry`, "oops")
	inspect(Service.Run, "backup", 3, `lacks the field \"scores\"`, "kvctl snapshot")
	if !maps.Equal(before, l.files()) {
		t.Error("inspect has changed the directory")
	}
}

type (
	email  string
	labels map[string]any
)

func (e *email) UnmarshalText(text []byte) error {
	*e = email(strings.ToLower(string(text)))
	return nil
}

func (l labels) MarshalJSON() ([]byte, error) { return json.Marshal(map[string]any(l)) }

// This program works with v0.2.0.
func TestTypesOfEarlierReleases(t *testing.T) {
	t.Parallel()
	type guest struct {
		Email   email
		Aliases map[email]bool
		From    netip.Addr
	}
	type state struct {
		Labels labels
		Last   *service.Rejection
	}
	s := &service.Service[state]{Name: "hall"}
	join := service.Command(s, "join", func(s *state, e service.Entry, g guest) ([]*service.Rejection, error) {
		type released struct {
			Index   uint64
			Time    fmt.Stringer
			Version uint32
		}
		if got, want := fmt.Sprint(e), fmt.Sprint(released{e.Index, e.Time, e.Version}); got != want {
			t.Errorf("an entry prints as %s, want %s", got, want)
		}
		if got := fmt.Sprint(struct{ e service.Entry }{e}); strings.Contains(got, "0x") {
			t.Errorf("an entry prints with an address: %s", got)
		}
		s.Labels = labels{"email": g.Email, "aliases": g.Aliases, "id": int64(1<<53 + 1)}
		s.Last = &service.Rejection{Message: "taken"}
		return []*service.Rejection{nil, s.Last}, nil
	})
	service.Query(s, "all", func(s *state, _ struct{}) (state, error) { return *s, nil })

	l := newLone(t)
	stop := l.start(s.Run)
	if got := must(join.Call(t.Context(), l.client, guest{Email: "Ada", Aliases: map[email]bool{"A": true, "a": true}})); got[1].Message != "taken" {
		t.Errorf("the result is %v", got)
	}
	l.want("200", "POST /v1/snapshot", "")
	stop()
	const want = `200 {"Labels":{"aliases":{"a":true},"email":"ada","id":9007199254740993},"Last":{"Message":"taken","Reason":""}}`
	if got, refusal := l.tryBuild(s.Run); got != want {
		t.Errorf("after a restore: %s%s", got, refusal)
	}
}
