//go:build unix

package loopback

import (
	"net"
	"testing"
)

// A duplicate of the descriptor stands for the copy that a forked process holds.
func TestAPortIsNotFreeWhileACopyOfItsSocketIsOpen(t *testing.T) {
	address, err := Free()
	if err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	duplicate, err := l.(*net.TCPListener).File()
	if err != nil {
		t.Fatal(err)
	}
	defer duplicate.Close()
	if release(l) == nil {
		t.Errorf("%s counts as free, but it still accepts connections", address)
	}
}
