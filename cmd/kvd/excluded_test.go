package main

import (
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testleader"
	"github.com/seaworthy-raft/seaworthy/kvserver"
	"github.com/seaworthy-raft/seaworthy/server"
)

// A replica whose disk is reverted cannot vote. Its log, its status and its metrics say so, and recover does not promise a
// leader to a cluster that may need its vote.
func TestRevertedReplicaIsReported(t *testing.T) {
	t.Parallel()
	all := engineCluster(t, 3)
	var log logBuffer
	var servers []*server.Server
	for _, r := range all {
		r.config.Logger = slog.New(slog.NewTextHandler(&log, nil))
		r.start(memory)
		servers = append(servers, r.Server)
	}
	testleader.Hold(t, servers)
	st, err := all[0].Status(t.Context())
	all[0].must(err)
	leader, reverted := all[st.Leader-1], all[st.Leader%3]

	earlier := t.TempDir()
	reverted.stop()
	reverted.must(os.CopyFS(earlier, os.DirFS(reverted.config.Dir)))
	reverted.start(memory)
	reverted.put("k")
	eventually(t, "the acknowledgement", func() bool {
		st, err := leader.Status(t.Context())
		return err == nil && !slices.ContainsFunc(st.Followers, func(f server.Follower) bool { return f.Match < st.Last.Index })
	})
	reverted.stop()
	reverted.config.Dir = earlier
	reverted.start(memory) // peers refuse this start, because they have seen its boot number
	reverted.stop()
	reverted.start(memory)

	handler := kvserver.New(reverted.Server, kvserver.Options{})
	for _, c := range [][2]string{
		{"/v1/cluster", fmt.Sprintf("Replica %d cannot vote and gets no entries", reverted.config.ID)},
		{"/", fmt.Sprint("kvctl members remove ", reverted.config.ID)},
		{"/v1/status", `"cannot_vote":true,"excluded":true`},
		{"/metrics", "seaworthy_entries_missing 1"},
	} {
		eventually(t, c[1], func() bool {
			w := httptest.NewRecorder()
			handler.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "http://127.0.0.1"+c[0], nil))
			return strings.Contains(w.Body.String(), c[1])
		})
	}
	eventually(t, "the warning", func() bool { return strings.Contains(log.String(), `level=WARN msg="a replica is excluded`) })

	for _, r := range all {
		r.stop()
	}
	const ready, conditional, warning = "is ready for recovery", "only if at least 1 of the replicas", "has lost entries"
	for _, c := range []struct {
		at     *engineReplica
		voters string
		want   []string
	}{
		{leader, fmt.Sprintf("%d,%d", leader.config.ID, reverted.config.ID), []string{conditional}},
		{reverted, "1,2,3", []string{conditional, warning}},
		{reverted, fmt.Sprintf("%d,%[1]d", reverted.config.ID), []string{ready}},
	} {
		var out strings.Builder
		code := run(t.Context(), []string{"recover", "--accept-lost-writes", "--dir", c.at.config.Dir, "--voters", c.voters}, &out, &out)
		said := slices.DeleteFunc([]string{ready, conditional, warning}, func(s string) bool { return !strings.Contains(out.String(), s) })
		if code != 0 || !slices.Equal(said, c.want) {
			t.Errorf("recover of replica %d with --voters %s exits with %d, want %q:\n%s", c.at.config.ID, c.voters, code, c.want, &out)
		}
	}

	// What recover has called ready elects a leader.
	reverted.start(memory)
	reverted.put("again")
}
