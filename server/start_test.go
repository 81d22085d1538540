package server

import (
	"net"
	"os"
	"testing"
)

// watchedListener records whether it has been closed.
type watchedListener struct {
	net.Listener
	closed bool
}

func (l *watchedListener) Close() error {
	l.closed = true
	return l.Listener.Close()
}

func TestFailedStartClosesTheListener(t *testing.T) {
	for name, spoil := range map[string]func(*lab, *Config){
		"a missing setting":     func(_ *lab, c *Config) { c.Machine = nil },
		"an invalid setting":    func(_ *lab, c *Config) { c.SegmentBytes = 1 },
		"an unusable directory": func(l *lab, c *Config) { l.must(os.WriteFile(c.Dir, nil, 0o600)) },
	} {
		inLab(t, func(l *lab) {
			c := l.config(1)
			listener := &watchedListener{Listener: c.Listener}
			c.Listener = listener
			spoil(l, &c)

			_, err := Start(c)
			if err == nil || !listener.closed {
				t.Errorf("with %s, Start returns %v; the listener is closed: %t", name, err, listener.closed)
			}
		})
	}
}
