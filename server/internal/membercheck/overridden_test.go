package membercheck

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
)

func founders(ids ...core.ReplicaID) (all []core.Member) {
	for _, id := range ids {
		all = append(all, core.Member{ID: id, Address: fmt.Sprint(id)})
	}
	return all
}

func TestReportOverridden(t *testing.T) {
	members := core.Configuration{Voters: []core.ReplicaID{1, 2, 4}, Members: founders(1, 2, 4), Highest: 3}
	for _, c := range []struct {
		name     string
		founding []core.Member
		address  string
		moving   bool
		level    string
		says     string
	}{
		{"the same", founders(1, 2, 4), "1", false, "", ""},
		{"joined", nil, "1", false, "", ""},
		{"no address", nil, "", false, "", ""},
		{"replaced", founders(1, 2, 3), "1", false, "INFO", "removed=[3] added=[4]"},
		{"moving", founders(1, 2, 4), "new", true, "INFO", "given=new stored=1"},
		{"moved, and not yet recorded", founders(1, 2, 4), "1", true, "", ""},
		{"updated by an operator", nil, "old", false, "WARN", "given=old stored=1"},
		{"never added", founders(1, 2, 4, 5), "1", false, "WARN", "founders=[5]"},
		{"priority", append(founders(1, 2), core.Member{ID: 4, Address: "4", Priority: 2}), "1", false, "WARN", "given=2 stored=0"},
	} {
		var log strings.Builder
		ReportOverridden(slog.New(slog.NewTextHandler(&log, nil)), core.Member{ID: 1, Address: c.address}, c.founding,
			&members, c.moving)
		got := log.String()
		if strings.Count(got, "\n") != min(len(c.says), 1) || !strings.Contains(got, c.level) || !strings.Contains(got, c.says) {
			t.Errorf("%s: the log has %q, want %s %q", c.name, got, c.level, c.says)
		}
	}
}
