//go:build !linux

package main

import (
	"net"
	"time"
)

// reserveAddress returns an address that was free a moment ago. Only Linux can hold it until a replica listens there.
func reserveAddress() (address string, release func(), err error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", nil, err
	}
	return l.Addr().String(), func() {}, l.Close()
}

func nap(d time.Duration) { time.Sleep(d) }
