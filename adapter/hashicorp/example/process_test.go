package main

import (
	"context"
	"encoding/json"
	"net/http"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/loopback"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/procs"
	"github.com/seaworthy-raft/seaworthy/server/named"
)

// nodeVariable makes the test binary run as the program.
const nodeVariable = "RUN_NODE"

func TestMain(m *testing.M) {
	if os.Getenv(nodeVariable) == "" {
		os.Exit(m.Run())
	}
	go func() { // The test holds the other end, so no node outlives it.
		_, _ = os.Stdin.Read(make([]byte, 1))
		os.Exit(1)
	}()
	main()
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// TestThreeProcesses runs the commands of the manual. No process ever changes its flags.
func TestThreeProcesses(t *testing.T) {
	cluster, err := procs.NewCluster(t.TempDir(), 3, loopback.Free)
	check(t, err)
	t.Cleanup(func() { _ = cluster.Kill() })
	program, err := os.Executable()
	check(t, err)
	join := strings.Join([]string{cluster[0].Peers, cluster[1].Peers, cluster[2].Peers}, ",")
	for i, p := range cluster {
		p.Env = []string{nodeVariable + "=1"}
		p.Args = []string{program, "-name", string(rune('a' + i)), "-dir", p.Data, "-peers", p.Peers, "-http", p.HTTP, "-founders", "a,b,c", "-join", join}
	}
	a, b, c := cluster[0], cluster[1], cluster[2]

	await := func(what string, done func(context.Context) bool) {
		t.Helper()
		check(t, cluster.Await(t.Context(), what, done))
	}
	members := func(ctx context.Context, at *procs.Replica) (all []named.Member) {
		body, _ := at.Call(ctx, http.MethodGet, "/members", "")
		_ = json.Unmarshal([]byte(body), &all) // an error leaves none
		return all
	}
	write := func(at *procs.Replica, value string) {
		t.Helper()
		await("a write", func(ctx context.Context) bool {
			_, err := at.Call(ctx, http.MethodPut, "/keys/k", value)
			return err == nil
		})
	}
	allVoteAndHave := func(want string) {
		t.Helper()
		for _, p := range cluster {
			await("three voters and a read", func(ctx context.Context) bool {
				got, err := p.Call(ctx, http.MethodGet, "/keys/k", "")
				if err == nil && got != want {
					t.Fatalf("process %d has %q, want %q\n%s", p.ID, got, want, cluster.Output())
				}
				all := members(ctx, p)
				return err == nil && len(all) == 3 && !slices.ContainsFunc(all, func(m named.Member) bool { return !m.Voter })
			})
		}
	}

	t.Log("founding")
	check(t, cluster.Start())
	write(b, "first")
	allVoteAndHave("first")

	t.Log("failover")
	leader := -1
	await("a leader", func(ctx context.Context) bool {
		for _, m := range members(ctx, b) {
			if m.Leader {
				leader = int(m.Name[0] - 'a')
			}
		}
		return leader >= 0
	})
	check(t, cluster[leader].Kill())
	write(cluster[(leader+1)%3], "second")
	check(t, cluster.Start())
	allVoteAndHave("second")

	t.Log("the return of the first founder, wiped")
	check(t, a.Kill())
	check(t, os.RemoveAll(a.Data))
	check(t, cluster.Start())
	allVoteAndHave("second")

	t.Log("the return of a removed node")
	check(t, c.Stop(syscall.SIGTERM))
	await("a removal", func(ctx context.Context) bool {
		_, err := a.Call(ctx, http.MethodDelete, "/members/c", "")
		return err == nil
	})
	write(a, "third")
	check(t, cluster.Start())
	allVoteAndHave("third")
}
