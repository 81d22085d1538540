package daemon

import (
	"fmt"
	"net"
	"os"
	"time"
)

// Startup reads the log and the snapshot, so it takes as long as the state is large. Meanwhile the timeout of systemd is
// set to startExtension every extendInterval, which is well below its default of 90 s.
const (
	extendInterval = 10 * time.Second
	startExtension = 5 * time.Minute
)

// extendStart keeps systemd from killing the process for a slow start, until stop is called.
func extendStart() (stop func()) {
	done := make(chan struct{})
	go func() {
		for {
			select {
			case <-done:
				return
			case <-time.After(extendInterval):
				notify(fmt.Sprint("EXTEND_TIMEOUT_USEC=", startExtension.Microseconds()))
			}
		}
	}()
	return func() { close(done) }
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
