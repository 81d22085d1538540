//go:build !unix

package transport

import "net"

// directWriter is not available on this system, so every write goes through the link's goroutine.
type directWriter struct{}

func newDirectWriter(net.Conn) *directWriter { return nil }

func (*directWriter) tryWrite([]byte) int { return 0 }
