package redisapi

import (
	"context"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/seaworthy-raft/seaworthy/kvserver/internal/store"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/testkit"
)

// After a CLUSTERDOWN, no command of the same pipeline takes effect, however the replica would execute it. The connection is
// then in the state that its client expects, and serves the next command.
func TestClusterDownRefusesTheRestOfAPipeline(t *testing.T) {
	t.Parallel()
	const down = "-BUSY" // because the pipeline opens and closes transactions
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
	h.want(c.Do("EXEC"), "-EXECABORT") // the refused WATCH aborts it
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
	h.want(c.Do(`EVAL "return redis.error_reply('CLUSTERDOWN as told')" 0`+"\r\nCOMMIT\r\nQUIT"), "-BUSY as told")
	h.want(c.Reply(), "-BUSY")
	h.want(c.Reply(), "+OK")
	h.want(h.dial().Do("GET a"), "$2 10")
}

// A stop answers a whole pipeline that arrives command by command. If it is short of time, it refuses the last commands, and
// the replies are still complete.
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
			done, refused := strings.Count(string(replies), "+PONG\r\n"), strings.Count(string(replies), "nothing was done\r\n")
			if done+refused != commands || (refused > 0) != (timeout < time.Minute) {
				t.Errorf("with a timeout of %v, the replies are %q", timeout, replies)
			}
			time.Sleep(time.Second) // for the goroutines to end
		})
	}
}

// A pipeline gets CLUSTERDOWN, which clients resend, only if it has left the transaction and the watches as they were.
func TestClusterDownOnlyIfAResendMeansTheSame(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ before, pipeline, want string }{
		{"PING", "INCR a;GET a", "-CLUSTERDOWN -CLUSTERDOWN"},
		{"PING", "MULTI;INCR a;EXEC", "+OK +QUEUED -CLUSTERDOWN"},
		{"BEGIN;SET a 1", "INCR b;INCR c", "-CLUSTERDOWN -CLUSTERDOWN"},
		{"WATCH a", "GET a", "-CLUSTERDOWN"},
		{"AUTOCOMMIT OFF;SET a 1", "COMMIT", "-BUSY"},
		{"AUTOCOMMIT OFF;SET a 1", "AUTOCOMMIT ON", "-BUSY"},
		{"BEGIN;SET a 1", "INCR b;INCR c;COMMIT;GET a", "-BUSY -BUSY -BUSY -BUSY"},
		{"BEGIN", "INCR b;ROLLBACK", "-BUSY +OK"},
		{"BEGIN", "INCR b;RESET", "-BUSY +RESET"},
		{"WATCH a", "MULTI;SET a 1;EXEC", "+OK +QUEUED -BUSY"},
		{"WATCH a", "GET a;MULTI;SET a 1;EXEC", "-BUSY +OK +QUEUED -BUSY"},
		{"WATCH a", "GET a;UNWATCH", "-BUSY +OK"},
		{"PING", "INCR a;MULTI", "-BUSY +OK"},
		{"PING", "INCR a;BEGIN", "-BUSY +OK"},
		{"PING", "INCR a;AUTOCOMMIT OFF", "-BUSY +OK"},
	} {
		t.Run(c.before+" then "+c.pipeline, func(t *testing.T) {
			t.Parallel()
			addresses, apis, _ := startRedis(t, 1, store.Options{})
			client := testkit.DialRedis(t, addresses[0])
			want := func(got, prefix string) {
				t.Helper()
				if !strings.HasPrefix(got, prefix) {
					t.Errorf("got %q, want %q", got, prefix)
				}
			}
			want(client.Do("SET a 10"), "+OK")
			for command := range strings.SplitSeq(c.before, ";") {
				want(client.Do(command), "+")
			}

			expired, cancel := context.WithDeadline(t.Context(), time.Time{})
			defer cancel()
			apis[0].window.Store(&window{ctx: expired, renewal: time.Now().Add(time.Hour)})
			_, _ = io.WriteString(client.Conn, strings.ReplaceAll(c.pipeline, ";", "\r\n")+"\r\n") // the replies report a failure
			for code := range strings.FieldsSeq(c.want) {
				want(client.Reply(), code)
			}
		})
	}
}

// Without memory for long commands or for unread replies, a pipeline is still answered to its end. Clients would resend it
// if the connection closed.
func TestExhaustedBudgetKeepsAPipeline(t *testing.T) {
	long := func(name string) string {
		return fmt.Sprintf("*2\r\n$%d\r\n%s\r\n$200000\r\n%s", len(name), name, strings.Repeat("x", 200_000))
	}
	steps := [][2]string{
		{"PING", "+PONG"}, {"PING", "+PONG"}, {long("ECHO"), "-BUSY"}, {"PING", "+PONG"},
		{"MULTI", "+OK"}, {long("ECHO"), "-BUSY"}, {"EXEC", "-EXECABORT"},
		{long("WATCH"), "-BUSY"}, {"MULTI", "+OK"}, {"EXEC", "-EXECABORT"},
	}
	synctest.Test(t, func(t *testing.T) {
		c, r := pipeToRedis(t, nil)
		defer r.Close()
		r.budget.Max = 0
		go func() {
			for _, step := range steps {
				_, _ = io.WriteString(c.Conn, step[0]+"\r\n") // the replies report a failure
			}
		}()

		time.Sleep(2 * writeStallTime)
		for _, step := range steps {
			got := c.Reply()
			if !strings.HasPrefix(got, step[1]) {
				t.Errorf("%.20q: got %q, want %q", step[0], got, step[1])
			}
		}
		synctest.Wait()
		if r.budget.Used() != 0 {
			t.Errorf("%d bytes are left", r.budget.Used())
		}
	})
}

// Pipelined scripts that run one by one, because one is long, are refused after a CLUSTERDOWN like other commands.
func TestClusterDownRefusesTheScriptsAfterALongOne(t *testing.T) {
	t.Parallel()
	h := holdGroup(t, "SET a 10")
	c := h.dial()
	h.want(c.Do(`EVAL "return redis.error_reply('CLUSTERDOWN as told')" 0`+"\r\n"+
		`EVAL "for i = 1, 100000 do end return redis.call('incr', 'a')" 0`), "-CLUSTERDOWN as told")
	h.want(c.Reply(), "-CLUSTERDOWN")
	h.want(c.Do("GET a"), "$2 10")
}
