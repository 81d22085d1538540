package streams

import (
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

func TestDatagramsAreDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := New(Options{Delay: time.Millisecond, BufferBytes: 10 * (datagramOverhead + 1)})
		host := n.NewHost(1, "b")
		from, to := n.NewHost(0, "a").Bind("a:1"), host.Bind("b:1")
		arriving := func(sent int) (arrived int) {
			for range sent {
				_ = from.Send("a:1", "b:1", []byte{1})
			}
			to.SetDeadline(time.Now().Add(time.Minute))
			for _, _, err := to.Receive(); err == nil; _, _, err = to.Receive() {
				arrived++
			}
			return arrived
		}

		heal := n.Cut(0, 1)
		if got := arriving(5); got != 0 {
			t.Errorf("%d have crossed a cut", got)
		}
		heal()
		if got := arriving(20); got != 10 {
			t.Errorf("%d have arrived in a buffer for 10", got)
		}
		if host.Bind("b:1") != nil {
			t.Error("an address is bound twice")
		}
		host.Kill(false)
		if _, _, err := to.Receive(); !errors.Is(err, net.ErrClosed) || n.NewHost(1, "b").Bind("b:1") == nil {
			t.Errorf("after a kill, Receive returns %v, or the address is still bound", err)
		}
	})
}
