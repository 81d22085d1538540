package node

import (
	"net"
	"time"
)

const (
	// lingerSilence is how long a client must have sent nothing before its connection is closed.
	lingerSilence = time.Second
	// lingerTimeMax bounds the wait for a client that never stops sending. It exceeds the drain of a graceful stop.
	lingerTimeMax = 10 * time.Second
)

// Linger ends the output of a connection that is about to be closed, and discards its input until the client closes its
// side or falls silent. Input that reaches a closed socket resets the connection, which drops the replies that the kernel
// has not delivered yet. Closing conn ends the wait.
func Linger(conn net.Conn) {
	half, ok := conn.(interface{ CloseWrite() error })
	if !ok || half.CloseWrite() != nil {
		return
	}

	discarded := make([]byte, 4<<10)
	for began := time.Now(); time.Since(began) < lingerTimeMax; {
		_ = conn.SetReadDeadline(time.Now().Add(lingerSilence))
		_, err := conn.Read(discarded)
		if err != nil {
			return
		}
	}
}
