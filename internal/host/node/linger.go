package node

import (
	"io"
	"net"
	"time"
)

// lingerTime is how long a closing connection keeps discarding the client's input.
const lingerTime = time.Second

// Linger ends the output of a connection that is about to be closed, and waits briefly for the client to close its side.
// Closing with unread input would reset the connection, and the client could lose the last replies.
func Linger(conn net.Conn) {
	half, ok := conn.(interface{ CloseWrite() error })
	if !ok || half.CloseWrite() != nil {
		return
	}
	_ = conn.SetReadDeadline(time.Now().Add(lingerTime))
	_, _ = io.Copy(io.Discard, conn)
}
