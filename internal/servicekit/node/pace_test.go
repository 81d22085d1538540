package node

import (
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

func TestPacerInterruptsOnlySlowClientsWhoseMemoryIsNeeded(t *testing.T) {
	const size = 10 * paceBytes
	for name, c := range map[string]struct {
		bytesPerSecond int
		neededAfter    time.Duration
		want           error
		within         time.Duration
	}{
		"fast enough":           {2 * paceBytes, 0, nil, 6 * time.Second},
		"slow, and not needed":  {paceBytes / 8, time.Hour, nil, 81 * time.Second},
		"slow":                  {paceBytes / 8, 0, ErrTooSlow, 2 * paceInterval},
		"slow, and needed late": {paceBytes / 8, 20 * time.Second, ErrTooSlow, 20*time.Second + 2*paceInterval},
	} {
		for _, sends := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				ours, theirs := net.Pipe()
				defer time.Sleep(time.Second) // for the client to notice
				defer ours.Close()
				move := theirs.Read
				if sends {
					move = theirs.Write
				}
				go func() {
					for err := error(nil); err == nil; time.Sleep(time.Second / 16) {
						_, err = move(make([]byte, c.bytesPerSecond/16))
					}
				}()

				began := time.Now()
				p := &Pacer{Contended: func() bool { return time.Since(began) >= c.neededAfter }, Interrupt: ours.Close}
				var err error
				if sends {
					_, err = io.CopyN(io.Discard, pacedConn{ours, p}, size)
				} else {
					_, err = p.Write(ours, make([]byte, size))
				}
				if took := time.Since(began); err != c.want || took > c.within {
					t.Errorf("%s, the client sends: %t: error %v after %v", name, sends, err, took)
				}
			})
		}
	}
}

type pacedConn struct {
	conn  net.Conn
	pacer *Pacer
}

func (c pacedConn) Read(b []byte) (int, error) {
	return c.pacer.Transfer(func() (int, error) { return c.conn.Read(b) })
}
