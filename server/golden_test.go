package server

import (
	"bytes"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
)

// These bytes are what protocol 3 adds.
func TestGoldenProtocol3(t *testing.T) {
	intro := introduction{Build: "v1", Supported: 2, Required: 1, Tick: 10 * time.Millisecond, Moves: map[core.ReplicaID]string{2: "b:1"}}
	got := fmt.Sprintf("%x\n%q\n", appendControlFrame(nil, clockByte, 2, 300), intro.encode())
	if want, err := os.ReadFile("testdata/protocol-3.txt"); err != nil || got != string(want) {
		t.Errorf("the frames are now (%v)\n%s", err, got)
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
