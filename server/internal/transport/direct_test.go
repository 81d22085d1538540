//go:build unix

package transport

import (
	"bytes"
	"io"
	"net"
	"testing"
	"time"
)

func socketPair(t *testing.T) (dialed, peer net.Conn) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	dialed, err = net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	peer, err = listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = dialed.Close(), peer.Close() })
	return dialed, peer
}

func TestTheRestOfADirectWritePrecedesLaterFrames(t *testing.T) {
	dialed, peer := socketPair(t)
	c := newConn(dialed, nil, &Hello{}, Build{})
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

// A follower responds on the leader's connection, also if the socket takes only a part, and on its own once that is closed.
func TestResponsesUseTheLeadersConnection(t *testing.T) {
	k := &Sender{Link: &Link{t: &Transport{handler: &peer{}}}}
	own, ownPeer := socketPair(t)
	theirs, leader := socketPair(t)
	back := newConn(theirs, k.Link, &Hello{}, Build{})
	k.serving.Store(newConn(own, k.Link, &Hello{}, Build{}))
	k.leading.Store(back)
	expect := func(from net.Conn, want []byte) {
		t.Helper()
		_ = from.SetReadDeadline(time.Now().Add(time.Minute))
		got := make([]byte, len(want))
		if _, err := io.ReadFull(from, got); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("the peer does not get the %d bytes that were sent: %v", len(want), err)
		}
	}
	var want []byte
	for { // until the connection is busy with the rest of a partial write
		frames := bytes.Repeat([]byte{byte(len(want))}, 60_001)
		k.next = bytes.Clone(frames)
		if !k.sendNow() {
			break
		}
		want = append(want, frames...)
	}
	if len(want) == 0 {
		t.Fatal("an idle connection takes no frames")
	}
	expect(leader, want)
	_ = back.Close()
	k.next = []byte("later")
	k.Flush()
	expect(ownPeer, []byte("later"))
}
