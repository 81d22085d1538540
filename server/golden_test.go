package server

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/server/internal/datadir"
	"github.com/seaworthy-raft/seaworthy/server/internal/transport"
)

// The last line of each file is an introduction. Package transport checks the frames before it.
func TestGoldenIntroductions(t *testing.T) {
	for protocol, intro := range map[int]introduction{
		2: {Build: "v1", Supported: 2, Required: 1, Empty: true, Lives: map[core.ReplicaID]string{1: "ab"},
			Recovery: datadir.Recovery{After: 5, Index: 6}},
		3: {Build: "v1", Supported: 2, Required: 1, Tick: 10 * time.Millisecond, Moves: map[core.ReplicaID]string{2: "b:1"}},
	} {
		text, _ := json.Marshal(intro)
		got := fmt.Sprintf("\n%q\n", transport.EncodeIntroduction(text))
		want, err := os.ReadFile(fmt.Sprintf("testdata/protocol-%d.txt", protocol))
		if err != nil || !strings.HasSuffix(string(want), got) {
			t.Errorf("the introduction of protocol %d is now (%v)%s", protocol, err, got)
		}
	}
}

// The file is a backup of format 2, with a tick of 20 ms, in which the key n is 1.
func TestGoldenBackup2(t *testing.T) {
	inLab(t, func(l *lab) {
		backup, err := os.ReadFile("testdata/backup-2")
		l.must(err)
		_, err = Restore(l.dirOf(4), 2, core.Member{ID: 4}, bytes.NewReader(backup))
		l.must(err)
		restored := func(c *Config) { c.Cluster, c.Founding = 2, nil }
		if _, err := Start(l.config(4, restored)); err == nil || !strings.Contains(err.Error(), "20ms") {
			t.Fatalf("a start with another tick: %v", err)
		}
		s := l.start(4, restored, tick(20*time.Millisecond))
		l.submit(s, incrementN)
		if n := l.get(s, "n"); n != "2" {
			t.Errorf("n is %s after an increment", n)
		}
	})
}
