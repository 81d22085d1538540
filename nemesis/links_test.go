package nemesis

import (
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

// A delay adds latency, and does not limit the rate of messages, even if each read yields only one.
func TestDelaysOverlap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const delay, messages = time.Second, 100
		l := NewLinks(2)
		defer l.Close()
		l.Set(0, 1, Link{Delay: delay})
		sender, from := net.Pipe()
		to, receiver := net.Pipe()
		go l.carry(l.route(0, 1), to, from, nil)
		go func() {
			defer sender.Close()
			for range messages {
				_, _ = sender.Write([]byte{1})
			}
		}()
		begin := time.Now()
		if _, err := io.ReadFull(receiver, make([]byte, messages)); err != nil || time.Since(begin) != delay {
			t.Errorf("%d messages took %v of simulated time: %v", messages, time.Since(begin), err)
		}
	})
}
