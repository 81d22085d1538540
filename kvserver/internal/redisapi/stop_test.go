package redisapi

import (
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// A stop leaves commands unanswered only if their client can safely send them again on a new connection.
func TestStopRefusesUnlessAResendIsSafe(t *testing.T) {
	const ioredis = "CLIENT SETINFO LIB-NAME ioredis\r\n"
	const busy, idle = 50 * time.Millisecond, 650 * time.Millisecond
	for name, tt := range map[string]struct {
		first          string
		gap            time.Duration
		waits, refused bool
	}{
		"shared":                   {"PING\r\n", busy, false, false},
		"shared, in a transaction": {"AUTOCOMMIT OFF\r\n", busy, false, true},
		"one caller":               {"PING\r\n", busy, true, true},
		"ioredis":                  {ioredis, busy, true, false},
		"ioredis in a transaction": {ioredis + "AUTOCOMMIT OFF\r\n", busy, true, true},
		"one caller of rueidis":    {"CLIENT SETINFO LIB-NAME rueidis\r\n", busy, true, true},
		"a slow transaction":       {"AUTOCOMMIT OFF\r\n", idle, true, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			c, r := pipeToRedis(t, nil)
			for command := range strings.Lines(tt.first) {
				c.Do(strings.TrimSpace(command))
			}
			go func() { _ = r.Shutdown(t.Context()) }() // it has no error

			answered := make(chan bool, 1000)
			go func() {
				for open := true; open; time.Sleep(tt.gap) {
					_, err := io.WriteString(c.Conn, "PING\r\n")
					open = err == nil && (!tt.waits || <-answered)
				}
			}()
			refused := false
			for line, err := c.In.ReadString('\n'); err == nil; line, err = c.In.ReadString('\n') {
				refused = refused || line[0] == '-'
				answered <- true
			}
			close(answered)

			if refused != tt.refused {
				t.Errorf("%s: refused is %t", name, refused)
			}
			time.Sleep(2 * time.Second) // for the goroutines to end
		})
	}
}

// These libraries share a connection among their callers. A stop refuses at most two of their commands, and leaves none
// unanswered, which most of them would report as an unknown outcome.
func TestStopAnswersASharedConnectionToItsEnd(t *testing.T) {
	for _, library := range []string{"node-redis", "node-redis(keyv_v5)", "rueidis", "valkey", "ioredis", "ioredis(bullmq)"} {
		synctest.Test(t, func(t *testing.T) {
			c, r := pipeToRedis(t, nil)
			c.Do("CLIENT SETINFO LIB-NAME " + library)
			go func() { _ = r.Shutdown(t.Context()) }() // it has no error

			ended, total := make(chan struct{}), make(chan int)
			go func() {
				for sent := 0; ; sent++ {
					select {
					case <-ended:
						total <- sent
						return
					case <-time.After(30 * time.Millisecond):
						_, _ = io.WriteString(c.Conn, "PING\r\n") // the replies report a failure
					}
				}
			}()
			replies, _ := io.ReadAll(c.In) // it ends with the connection
			close(ended)

			done, refused := strings.Count(string(replies), "+PONG"), strings.Count(string(replies), "nothing was done")
			if sent := <-total; done+refused != sent || done == 0 || refused > 2 {
				t.Errorf("%s: of %d commands, %d were executed and %d refused", library, sent, done, refused)
			}
			time.Sleep(2 * time.Second) // for the goroutines to end
		})
	}
}
