// Package listener accepts connections from a program's listener, and decides which of them need a certificate.
//
// The listener's Close may not interrupt Accept. A listener on a port that Raft shares with another protocol is often of that kind.
package listener

import (
	"context"
	"net"
	"time"
)

// grace is how long Accept waits for a closed listener. It is well below the second that Server.Shutdown allows.
const grace = 500 * time.Millisecond

// Accept is l.Accept, but returns net.ErrClosed at most half a second after ctx is done. The caller closes l at that time. If that
// does not interrupt l.Accept, a goroutine stays in it, and closes the connection that it may still get.
func Accept(ctx context.Context, l net.Listener) (net.Conn, error) {
	if ctx.Err() != nil {
		return nil, net.ErrClosed
	}

	var (
		conn net.Conn
		err  error
	)
	returned, abandoned := make(chan struct{}), make(chan struct{})
	go func() {
		conn, err = l.Accept()
		select {
		case returned <- struct{}{}:
		case <-abandoned:
			if err == nil {
				_ = conn.Close()
			}
		}
	}()

	select {
	case <-returned:
		return conn, err
	case <-ctx.Done():
	}

	wait := time.NewTimer(grace)
	defer wait.Stop()
	select {
	case <-returned:
		if err == nil {
			_ = conn.Close()
		}
	case <-wait.C:
		close(abandoned)
	}
	return nil, net.ErrClosed
}
