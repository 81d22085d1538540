package nemesis

import (
	"io"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestLinksReportTheirEffect(t *testing.T) {
	for _, link := range []Link{{}, {Cut: true}, {Delay: time.Second}, {Torn: true}, {Garbled: true}} {
		synctest.Test(t, func(t *testing.T) {
			l := NewLinks(2)
			defer l.Close()
			var used, unused atomic.Bool
			l.set(0, 1, link, &used)
			l.set(1, 0, link, &unused)

			to, receiver := net.Pipe()
			defer receiver.Close()
			go func() { _, _ = io.Copy(io.Discard, receiver) }()
			go func() { _ = l.pass(l.route(0, 1), to, make([]byte, 2*garbledEvery), time.Now()) }()
			synctest.Wait()
			if used.Load() != (link != Link{}) || unused.Load() {
				t.Errorf("%+v has an effect: %t with traffic, and %t without", link, used.Load(), unused.Load())
			}
		})
	}
}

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
