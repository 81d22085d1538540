package daemon

import (
	"net"
	"os"
	"time"
)

// notify sends a state to systemd, if it listens (sd_notify(3)): READY=1, RELOADING=1 or STOPPING=1.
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
