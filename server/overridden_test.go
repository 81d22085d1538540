package server

import (
	"bytes"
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
		l.start(1, log.install)
		if !log.has("member=2 given=2 stored=mistyped") {
			t.Error("the log does not name the two addresses")
		}
	})
}
