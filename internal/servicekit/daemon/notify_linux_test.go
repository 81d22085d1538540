package daemon

import (
	"io"
	"net"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
)

// A start is extended while it makes progress or its progress is unknown, but not while it hangs or after it has ended.
func TestStartIsExtendedWhileItMakesProgress(t *testing.T) {
	name := filepath.Join(t.TempDir(), "n")
	systemd, err := net.ListenPacket("unixgram", name)
	if err != nil {
		t.Skip(err) // the path may be too long
	}
	defer systemd.Close()
	t.Setenv("NOTIFY_SOCKET", name)

	synctest.Test(t, func(*testing.T) {
		began := time.Now()
		stop := extendStart(func() (uint64, bool) {
			intervals := uint64(time.Since(began) / extendInterval)
			const working, hanging, idleBytes = 1, 3, progressBytesMin / 10
			return min(intervals, working)*progressBytesMin + intervals*idleBytes, intervals <= working+hanging
		})
		time.Sleep(5*extendInterval + time.Second)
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

func TestReadingCountsAsWork(t *testing.T) {
	const size = 64 * progressBytesMin
	zeros, err := os.Open("/dev/zero")
	if err != nil {
		t.Fatal(err)
	}
	defer zeros.Close()

	before, ok := workDone()
	if !ok {
		t.Skip("the kernel does not count I/O")
	}
	_, err = io.CopyN(io.Discard, zeros, size)
	if after, _ := workDone(); err != nil || after-before < size {
		t.Errorf("reading %d bytes counts as %d: %v", size, after-before, err)
	}
}
