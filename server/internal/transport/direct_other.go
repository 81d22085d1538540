//go:build !unix

package transport

import "net"

// newDirectWriter returns nil on this system, so every write goes through the link's goroutine.
func newDirectWriter(net.Conn) directWriter { return nil }
