package node

import (
	"net"
	"testing"
	"testing/synctest"
	"time"
)

type halfClosable struct{ net.Conn }

func (halfClosable) CloseWrite() error { return nil }

func TestLingerLastsWhileTheClientSends(t *testing.T) {
	const pause = lingerSilence / 2
	for name, c := range map[string]struct {
		sendsFor time.Duration
		closes   bool
		want     time.Duration
	}{
		"idle":            {0, false, lingerSilence},
		"pipelines":       {4 * time.Second, false, 4*time.Second + lingerSilence},
		"closes its side": {4 * time.Second, true, 4 * time.Second},
		"never stops":     {time.Hour, false, lingerTimeMax},
	} {
		synctest.Test(t, func(t *testing.T) {
			ours, theirs := net.Pipe()
			defer time.Sleep(time.Second) // for the client to notice
			defer ours.Close()

			began := time.Now()
			go func() {
				for time.Since(began) < c.sendsFor {
					time.Sleep(pause)
					_, err := theirs.Write([]byte("INCR n\r\n"))
					if err != nil {
						return
					}
				}
				if c.closes {
					theirs.Close()
				}
			}()

			Linger(halfClosable{ours})
			took := time.Since(began)
			if took != c.want {
				t.Errorf("%s: the connection stayed open for %v, not %v", name, took, c.want)
			}
		})
	}
}
