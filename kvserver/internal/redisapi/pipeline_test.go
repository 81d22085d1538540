package redisapi

import (
	"context"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// After a CLUSTERDOWN, no command of the same pipeline takes effect, however the replica would execute it. The connection is
// then in the state that its client expects, and serves the next command.
func TestClusterDownRefusesTheRestOfAPipeline(t *testing.T) {
	t.Parallel()
	const down = "-CLUSTERDOWN"
	rest := [][2]string{
		{"GETSET a 1", down},
		{"SETRANGE a 0 2", down},
		{"INCR a", down},
		{"GET", "-ERR wrong number"},
		{`EVAL "return redis.call('incr', 'a')" 0`, down},
		{"SESSION NEW", down},
		{"FLUSHDB", down},
		{"MULTI", "+OK"}, {"INCR a", "+QUEUED"}, {"EXEC", down},
		{"BEGIN", "+OK"}, {"SET a 3", down}, {"COMMIT", down},
		{"AUTOCOMMIT OFF", "+OK"}, {"AUTOCOMMIT ON", down},
		{"CLIENT SETNAME fram", "+OK"},
		{"WATCH a", down},
	}
	pipeline := []string{"INCR a"}
	for _, step := range rest {
		pipeline = append(pipeline, step[0])
	}

	h := holdGroup(t, "SET a 10")
	c := h.join(strings.Join(pipeline, "\r\n"))
	expired, cancel := context.WithDeadline(t.Context(), time.Time{})
	defer cancel()
	h.execute(expired)
	h.want(c.Reply(), down)
	for _, step := range rest {
		if got := c.Reply(); !strings.HasPrefix(got, step[1]) {
			t.Errorf("%s: got %q, want %q", step[0], got, step[1])
		}
	}

	h.want(c.Do("MULTI"), "+OK")
	h.want(c.Do("EXEC"), "*-1") // the refused WATCH aborts it
	h.want(c.Do("GET a"), "$2 10")
	h.want(c.Do("CLIENT GETNAME"), "$4 fram")
}

// The writes that a transaction has buffered before a CLUSTERDOWN are not committed by the same pipeline.
func TestClusterDownRefusesACommit(t *testing.T) {
	t.Parallel()
	h := holdGroup(t, "SET a 10")
	c := h.dial()
	h.want(c.Do("BEGIN"), "+OK")
	h.want(c.Do("SET a 11"), "+OK")
	h.want(c.Do(`EVAL "return redis.error_reply('CLUSTERDOWN as told')" 0`+"\r\nCOMMIT\r\nQUIT"), "-CLUSTERDOWN as told")
	h.want(c.Reply(), "-CLUSTERDOWN")
	h.want(c.Reply(), "+OK")
	h.want(h.dial().Do("GET a"), "$2 10")
}

// A stop answers a whole pipeline that arrives command by command. If it runs out of time, the replies are still complete.
func TestShutdownAnswersASlowPipeline(t *testing.T) {
	const commands, gap = 20, 25 * time.Millisecond
	for _, timeout := range []time.Duration{time.Minute, commands * gap} {
		synctest.Test(t, func(t *testing.T) {
			c, r := pipeToRedis(t, nil)
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			time.AfterFunc(5*gap, func() { _ = r.Shutdown(ctx) }) // it has no error
			go func() {
				for range commands {
					_, _ = io.WriteString(c.Conn, "PING\r\n") // the replies report a failure
					time.Sleep(gap)
				}
			}()

			replies, _ := io.ReadAll(c.In) // it ends with the connection
			if string(replies) != strings.Repeat("+PONG\r\n", commands) {
				t.Errorf("with a timeout of %v, the replies are %q", timeout, replies)
			}
			time.Sleep(time.Second) // for the goroutines to end
		})
	}
}
