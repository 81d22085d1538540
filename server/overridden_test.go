package server

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
)

func TestBackupRestoredForEachFounderMakesOneCluster(t *testing.T) {
	t.Parallel()
	inLab(t, func(l *lab) {
		leader, _ := l.startThree()
		l.submit(leader, put("k", "v"))
		backup := l.backupOf(leader)
		l.wipe(1, 2, 3)
		for _, m := range founders(1, 2, 3) {
			_, err := Restore(l.dirOf(m.ID), 2, m, bytes.NewReader(backup))
			l.must(err)
		}
		second := func(c *Config) { c.Cluster = 2 }
		for _, id := range []core.ReplicaID{2, 3, 2} { // also while replica 1 is down, and at a second attempt
			wantContains(l.t, stopsWith(l.t, l.config(id, second)), "Restore on one machine only")
		}
		var log logBuffer
		if got := l.get(l.start(1, second, log.install), "k"); got != "v" || !log.has("founders are not members") {
			t.Errorf("the key is %q, and the log says: %s", got, &log.text)
		}

		// The remedy for the only restored replica works, and the usual founders are accepted from then on.
		l.wipe(1)
		l.start(3, second, foundedBy(3))
		l.stop(3)
		if got := l.get(l.start(3, second), "k"); got != "v" {
			t.Errorf("the key is %q", got)
		}
	})
}

func TestCorrectedAddressOfAFounderIsReported(t *testing.T) {
	t.Parallel()
	inLab(t, func(l *lab) {
		l.start(1, l.at("1", "1", "mistyped", "3"))
		time.Sleep(time.Second)
		l.stop(1)
		var log logBuffer
		if l.start(1, log.install); !log.has("member=2 given=2 stored=mistyped") {
			t.Error("the log does not name the two addresses")
		}
	})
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
		{"updated by an operator", nil, "old", false, "WARN", "given=old stored=1"},
		{"never added", founders(1, 2, 4, 5), "1", false, "WARN", "founders=[5]"},
		{"priority", append(founders(1, 2), core.Member{ID: 4, Address: "4", Priority: 2}), "1", false, "WARN", "given=2 stored=0"},
	} {
		var log strings.Builder
		reportOverridden(slog.New(slog.NewTextHandler(&log, nil)), &Config{ID: 1, Founding: c.founding, Address: c.address},
			&members, c.moving)
		got := log.String()
		if strings.Count(got, "\n") != min(len(c.says), 1) || !strings.Contains(got, c.level) || !strings.Contains(got, c.says) {
			t.Errorf("%s: the log has %q, want %s %q", c.name, got, c.level, c.says)
		}
	}
}
