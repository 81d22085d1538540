//go:build unix

package server

import (
	"bytes"
	"io"
	"net"
	"testing"
)

func TestTheRestOfADirectWritePrecedesLaterFrames(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	dialed, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	peer, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer peer.Close()
	c := newConn(dialed, nil, &hello{}, &introduction{})
	var want []byte
	for complete := true; complete; { // the peer does not read, so the socket fills up
		frames, taken := bytes.Repeat([]byte{byte(len(want))}, 60_001), false
		if taken, complete = c.sendNow(frames); !taken {
			t.Fatal("an idle connection takes no frames")
		}
		want = append(want, frames...)
		clear(frames)
	}
	if taken, _ := c.sendNow([]byte("early")); taken {
		t.Fatal("frames overtake the rest of earlier ones")
	}
	go func() {
		if err := c.send([]byte("last")); err != nil {
			t.Error(err)
		}
		_ = c.Close()
	}()
	if got, err := io.ReadAll(peer); err != nil || !bytes.Equal(got, append(want, "last"...)) {
		t.Errorf("the peer reads %d bytes that differ from the %d sent, error %v", len(got), len(want)+4, err)
	}
}

func TestAWrappedConnectionIsNotBypassed(t *testing.T) {
	type wrapper struct{ *net.TCPConn }
	if newDirectWriter(wrapper{new(net.TCPConn)}) != nil {
		t.Error("writes would bypass the wrapper")
	}
}
