package kvserver

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testleader"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/testkit"
	"github.com/seaworthy-raft/seaworthy/server"
)

// Only one membership change can be in progress, and none before a new leader has committed an entry. The client hides
// that by retrying.
func TestChangesOfMembersWaitForEachOther(t *testing.T) {
	t.Parallel()
	urls, _ := start(t, 4, Options{})
	var all sync.WaitGroup
	for i := range 3 {
		all.Go(func() {
			cl, err := client.New(client.Config{Addresses: addressesOf(urls)})
			if err != nil {
				t.Error(err)
				return
			}
			for range testsize.Pick(2, 5) {
				path := fmt.Sprintf("/v1/members/%d", i+1)
				for _, how := range []string{"?demote", "?promote"} {
					_, err := cl.Call(t.Context(), "POST", path+how, nil)
					for err != nil && (errors.Is(err, client.ErrUnknown) || strings.Contains(err.Error(), "silent")) { // on a busy machine
						_, err = cl.Call(t.Context(), "POST", path+how, nil)
					}
					if err != nil {
						t.Error(how, err)
					}
				}
			}
		})
	}
	all.Wait()
}

// isolateFollower stops all replicas but one follower, and returns its URL.
func isolateFollower(t *testing.T, urls []string, servers []*server.Server) string {
	t.Helper()
	follower := (leaderOf(t, servers) + 1) % len(servers)
	for i, s := range servers {
		if i == follower {
			continue
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
	}
	return urls[follower]
}

// A stale read reports a bound on the age of its state. With max_age it is refused if that is too long.
func TestStaleReadsReportAndBoundTheirAge(t *testing.T) {
	t.Parallel()
	urls, servers := start(t, 3, Options{})
	wantPrefix(t, "the write", testkit.Ask(t, urls[0], "PUT /v1/kv/ship", nil, "Fram"), "200")
	testleader.Hold(t, servers) // all replicas have applied the write
	const stale = "/v1/kv/ship?consistency=stale"

	url := isolateFollower(t, urls, servers)
	for deadline := time.Now().Add(10 * time.Second); ; time.Sleep(10 * time.Millisecond) {
		age, err := strconv.Atoi(header(t, url+stale, "Age-Ms"))
		if age > 100 {
			break
		}
		if err != nil || time.Now().After(deadline) {
			t.Fatalf("without a leader, Age-Ms stays at %d (%v)", age, err)
		}
	}
	want(t, "within max_age", testkit.Ask(t, url, "GET "+stale+"&max_age=1h", nil, ""), "200 Fram")
	// The read becomes linearizable, which is impossible without a quorum.
	wantPrefix(t, "beyond max_age", testkit.Ask(t, url, "GET "+stale+"&max_age=50ms", []string{"Timeout-Ms: 300"}, ""), "50")
	want(t, "the level within max_age", header(t, url+stale+"&max_age=1h", "Consistency"), "stale")
}

// A replica without a quorum is alive but not ready.
func TestReadinessNeedsAQuorum(t *testing.T) {
	t.Parallel()
	urls, servers := start(t, 3, Options{})
	for _, url := range urls {
		want(t, "with a quorum", testkit.Ask(t, url, "GET /readyz", nil, ""), "200 ok")
	}
	url := isolateFollower(t, urls, servers)
	wantPrefix(t, "readiness", testkit.Ask(t, url, "GET /readyz", []string{"Timeout-Ms: 300"}, ""), `503 {"code":"no_leader"`)
	want(t, "liveness", testkit.Ask(t, url, "GET /livez", nil, ""), "200 ok")
}

// /v1/cluster has the status of each member as that member reports it, and an error for one that is down.
func TestClusterStatusAsksEveryMember(t *testing.T) {
	t.Parallel()
	urls, servers := start(t, 3, Options{Token: func() string { return "secret" }})
	leader := leaderOf(t, servers)
	asked, down := (leader+1)%3, (leader+2)%3
	if err := servers[down].Close(); err != nil {
		t.Fatal(err)
	}
	var got struct{ Replicas []Status }
	text := testkit.Ask(t, urls[asked], "GET /v1/cluster", []string{"Authorization: Bearer secret"}, "")
	if err := json.Unmarshal([]byte(strings.TrimPrefix(text, "200 ")), &got); err != nil || len(got.Replicas) != 3 {
		t.Fatalf("%s: %v", text, err)
	}
	for i, role := range map[int]string{leader: "leader", asked: "follower", down: ""} {
		if s := got.Replicas[i]; int(s.Replica) != i+1 || s.Role != role || (s.Error != "") != (i == down) {
			t.Errorf("member %d is shown as replica %d with role %q and error %q, want role %q", i+1, s.Replica, s.Role, s.Error, role)
		}
	}
}

// The log says which client has changed the membership, and how.
func TestMembershipChangesAreLogged(t *testing.T) {
	t.Parallel()
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	urls, _ := start(t, 1, Options{Logger: slog.New(slog.NewTextHandler(log, nil))})
	const learner = `{"id":2,"kind":"learner","address":"127.0.0.1:1","client":"127.0.0.1:2"}`
	wantPrefix(t, "the change", testkit.Ask(t, urls[0], "POST /v1/members", nil, learner), "200")
	pattern := fmt.Sprintf(`msg="a client changes the members" operation="?%v"? replica=2 .* client=127.0.0.1:\d+ error=<nil>`, confchange.AddLearner)
	line := regexp.MustCompile(pattern)
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) { // the log has a queue
		text, err := os.ReadFile(log.Name())
		if line.Match(text) {
			return
		}
		if err != nil || time.Now().After(deadline) {
			t.Fatalf("the log has no line that matches %s (%v):\n%s", pattern, err, text)
		}
	}
}
