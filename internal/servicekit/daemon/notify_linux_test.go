package daemon

import (
	"net"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
)

func TestStartIsExtendedUntilItEnds(t *testing.T) {
	name := filepath.Join(t.TempDir(), "n")
	systemd, err := net.ListenPacket("unixgram", name)
	if err != nil {
		t.Skip(err) // the path may be too long
	}
	defer systemd.Close()
	t.Setenv("NOTIFY_SOCKET", name)

	synctest.Test(t, func(*testing.T) {
		stop := extendStart()
		time.Sleep(2*extendInterval + time.Second)
		stop()
		time.Sleep(time.Hour)
		notify("READY=1")
	})

	const extension = "EXTEND_TIMEOUT_USEC=300000000"
	for _, want := range []string{extension, extension, "READY=1"} {
		b := make([]byte, 100)
		n, _, err := systemd.ReadFrom(b)
		if string(b[:n]) != want {
			t.Fatalf("systemd gets %q, %v; want %q", b[:n], err, want)
		}
	}
}
