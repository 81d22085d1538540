package daemon

import (
	"fmt"
	"net"
	"os"
	"runtime/metrics"
	"strconv"
	"strings"
	"time"
)

// Startup reads the log and the snapshot, so it takes as long as the state is large. After each extendInterval in which it
// has made progress, the timeout of systemd is set to startExtension. The interval is well below that timeout's default of 90 s.
const (
	extendInterval = 10 * time.Second
	startExtension = 5 * time.Minute
	// progressBytesMin is far more than an idle process reads or allocates in an interval, and far less than a slow disk delivers.
	progressBytesMin = 256 << 10
)

// extendStart keeps systemd from killing the process for a slow start, until stop is called. A start that hangs still times
// out, unless work cannot measure the progress.
func extendStart(work func() (bytes uint64, ok bool)) (stop func()) {
	done := make(chan struct{})
	go func() {
		before, _ := work() // a failure is noticed below
		for {
			select {
			case <-done:
				return
			case <-time.After(extendInterval):
			}

			now, measured := work()
			if !measured || now-before >= progressBytesMin {
				notify(fmt.Sprint("EXTEND_TIMEOUT_USEC=", startExtension.Microseconds()))
			}
			before = now
		}
	}()
	return func() { close(done) }
}

// workDone returns the bytes that this process has read, written or allocated. That covers the work of any state machine, in its
// own files or in memory.
func workDone() (bytes uint64, ok bool) {
	counters, err := os.ReadFile("/proc/self/io")
	if err != nil {
		return 0, false
	}
	for line := range strings.Lines(string(counters)) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), ": ")
		if name != "rchar" && name != "wchar" && name != "read_bytes" { // only the last one counts mapped files
			continue
		}

		n, err := strconv.ParseUint(value, 10, 64)
		if err != nil {
			return 0, false
		}
		bytes += n
	}

	allocated := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}}
	metrics.Read(allocated)
	return bytes + allocated[0].Value.Uint64(), bytes > 0 // some sandboxes report only zeros
}

// notify sends a state to systemd, if it listens (sd_notify(3)), such as READY=1.
func notify(state string) {
	name := os.Getenv("NOTIFY_SOCKET")
	if name == "" {
		return
	}
	c, err := net.Dial("unixgram", name)
	if err != nil {
		return // systemd reports the missing notification
	}
	_ = c.SetWriteDeadline(time.Now().Add(time.Second)) // a listener that does not read must not prevent a shutdown
	_, _ = c.Write([]byte(state))
	_ = c.Close()
}
