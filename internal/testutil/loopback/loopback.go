// Package loopback picks free loopback addresses for servers that start later, or restart, in other processes.
package loopback

import (
	"fmt"
	"math/rand/v2"
	"net"
	"sync/atomic"
)

// The range lies below the ephemeral ports (from 32768 on Linux, from 49152 elsewhere). Otherwise an outgoing
// connection could take the port of a server that is briefly down.
const (
	portMin = 10_000
	portMax = 32_767
)

var last atomic.Uint32

func init() { last.Store(rand.Uint32N(portMax - portMin)) } // so that concurrent processes try different ports

// Free returns an address "127.0.0.1:PORT" on which nothing listens. Each call returns a different one.
func Free() (string, error) {
	var err error
	for range 1000 {
		address := fmt.Sprintf("127.0.0.1:%d", portMin+last.Add(1)%(portMax-portMin+1))
		var l net.Listener
		l, err = net.Listen("tcp", address)
		if err == nil {
			err = release(l)
		}
		if err == nil {
			return address, nil
		}
	}
	return "", fmt.Errorf("loopback: no free port: %w", err)
}

// release closes l, and fails if its port still accepts connections. A process that another goroutine has just forked
// holds a copy of the socket until it executes its program. Until then a server could not bind the port, and a client
// that waits for the server would get a connection that is later reset.
func release(l net.Listener) error {
	if err := l.Close(); err != nil {
		return err
	}
	if c, err := net.Dial("tcp", l.Addr().String()); err == nil {
		_ = c.Close()
		return fmt.Errorf("%s still accepts connections", l.Addr())
	}
	return nil
}
