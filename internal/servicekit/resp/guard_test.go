package resp

import (
	"bufio"
	"context"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// guarded is a connection to a server whose command DOWN gets CLUSTERDOWN, and which executes all other commands.
type guarded struct {
	conn  net.Conn
	guard *Guard

	mu       sync.Mutex
	executed int
	codes    []string // of the complete replies that have arrived
	closed   bool
}

func startGuarded(t *testing.T) *guarded {
	near, far := net.Pipe()
	t.Cleanup(func() { _ = near.Close() })
	in, out := NewReader(far, 10, 1<<10), &Reply{}
	c := &guarded{conn: near, guard: NewGuard(far, in, out)}
	go c.serve(far, in, out)
	go c.receive()
	return c
}

func (c *guarded) serve(conn net.Conn, in *Reader, out *Reply) {
	defer conn.Close()
	for open := true; open; {
		args, _ := in.Next() // the tests send valid commands
		switch {
		case args == nil:
			open = c.guard.Await(time.Time{}, in.Fill)
		case c.guard.Refusal() != "":
			out.Error(c.guard.Refusal())
		case string(args[0]) == "DOWN":
			out.Error("CLUSTERDOWN as told")
			c.guard.Note(0)
		default:
			c.mu.Lock()
			c.executed++
			c.mu.Unlock()
			out.Status("OK")
		}

		c.guard.Withhold()
		if len(c.guard.held) > heldBytesMax {
			panic("too many replies are withheld")
		}
		if len(out.Bytes) > 0 {
			_, _ = conn.Write(out.Bytes) // the next read fails too
		}
		out.Bytes = nil
	}
}

func (c *guarded) receive() {
	in := bufio.NewReader(c.conn)
	for {
		line, err := in.ReadString('\n')
		c.mu.Lock()
		c.closed = err != nil
		if err == nil {
			c.codes = append(c.codes, strings.Fields(line[1:])[0])
		}
		c.mu.Unlock()
		if err != nil {
			return
		}
	}
}

// send sends text n times, and waits for gap after each. It returns how often that has succeeded.
func (c *guarded) send(text string, n int, gap time.Duration) (sent int) {
	for ; sent < n; sent++ {
		_, err := io.WriteString(c.conn, text)
		if err != nil {
			break
		}
		time.Sleep(gap)
	}
	return sent
}

// want takes the replies that have arrived, and checks their codes, in which repetitions count as one. It returns their
// number.
func (c *guarded) want(t *testing.T, codes string, closed bool) int {
	t.Helper()
	synctest.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()

	acknowledged := strings.Count(strings.Join(c.codes, " "), "OK")
	replies := len(c.codes)
	got := strings.Join(slices.Compact(c.codes), " ")
	if got != codes || c.closed != closed {
		t.Errorf("the replies are %q and closed is %v, want %q and %v", got, c.closed, codes, closed)
	}
	if replies > 0 && c.executed != acknowledged {
		t.Errorf("%d commands were executed, and %d acknowledged", c.executed, acknowledged)
	}
	if replies > 0 {
		c.codes = nil
		c.executed = 0
	}
	return replies
}

const (
	command = "INCR\r\n"
	down    = "DOWN\r\n"
	// gap is the time between the parts of a pipeline on a slow link.
	gap = pauseTime - time.Millisecond
)

// After a CLUSTERDOWN the rest of the pipeline is refused. A client that resends it at once is served.
func TestGuardRefusesTheRestOfAPipeline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startGuarded(t)
		c.send(down+command, 1, gap)
		c.send(command, 3, gap)
		c.want(t, "", false)
		time.Sleep(pauseTime - gap)
		if n := c.want(t, "CLUSTERDOWN", false); n != 5 {
			t.Errorf("%d replies", n)
		}

		c.send(command, 1, 0)
		c.want(t, "OK", false)
		time.Sleep(time.Hour)
		c.want(t, "", false)
	})
}

func TestGuardSeesNoPauseWithinACommand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startGuarded(t)
		c.send(down+"IN", 1, 3*pauseTime)
		c.send("CR\r\n", 1, pauseTime)
		c.want(t, "CLUSTERDOWN", false)

		c.guard.Stop(t.Context())
		c.send(command+"IN", 1, 3*pauseTime)
		c.send("CR\r\n", 1, pauseTime)
		if n := c.want(t, "OK", true); n != 2 {
			t.Errorf("%d replies", n)
		}
	})
}

// A connection that never pauses is served again, and no reply then invites a client to resend.
func TestGuardResumesWithoutAPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startGuarded(t)
		c.send(down, 1, gap)
		sent := c.send(command, int(refuseTimeMax/gap)+2, gap)
		if n := c.want(t, "BUSY OK", false); n != 1+sent {
			t.Errorf("%d replies to %d commands", n, 1+sent)
		}

		c.send(down+"IN", 1, refuseTimeMax+pauseTime)
		c.send("CR\r\n", 1, 0)
		c.want(t, "BUSY OK", false)
	})
}

// The replies to a long pipeline are sent early, and all of it is refused.
func TestGuardBoundsWithheldReplies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const commands = heldBytesMax / 10
		c := startGuarded(t)
		c.send(down+strings.Repeat(command, commands), 1, gap)
		early := c.want(t, "BUSY", false)
		time.Sleep(pauseTime - gap)
		if last := c.want(t, "BUSY", false); early != commands || last != 1 {
			t.Errorf("%d replies before the pause, and %d after it", early, last)
		}

		c.send(command, 1, 0)
		c.want(t, "OK", false)
	})
}

// A stop executes a whole pipeline, answers each command at once, and closes the connection at the next pause.
func TestGuardStopsAfterAPipeline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startGuarded(t)
		c.send(command, 1, time.Second)
		c.want(t, "OK", false)

		c.guard.Stop(t.Context())
		time.Sleep(gap)
		for range 8 {
			c.send(command, 1, 0)
			c.want(t, "OK", false)
			time.Sleep(gap)
		}
		time.Sleep(pauseTime - gap)
		c.want(t, "", true)
	})
}

// A client that never pauses gets its replies at once, until a whole pipeline is refused before the stop runs out of time.
func TestGuardStopsABusyClient(t *testing.T) {
	const (
		partGap     = 10 * time.Millisecond
		pipelineGap = time.Millisecond
	)
	for _, timeout := range []time.Duration{time.Second, 2 * time.Second, time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			c := startGuarded(t)
			c.guard.Stop(ctx)
			began := time.Now()

			for !t.Failed() && ctx.Err() == nil {
				c.send(command+"IN", 1, partGap)
				c.send("CR\r\n", 1, pipelineGap)
				c.mu.Lock()
				executed := c.executed
				c.mu.Unlock()
				if executed == 0 {
					break
				}
				if n := c.want(t, "OK", false); n != 2 {
					t.Errorf("with a timeout of %v, a pipeline gets %d replies after %v", timeout, n, time.Since(began))
				}
			}

			time.Sleep(pauseTime)
			n := c.want(t, "CLUSTERDOWN", true)
			if n != 2 || time.Since(began) > min(timeout/2, finishTime) {
				t.Errorf("with a timeout of %v, the stop ends with %d replies after %v", timeout, n, time.Since(began))
			}
		})
	}
}

// A connection that many callers share closes without an error reply, and its unanswered commands have had no effect.
func TestGuardStopsWithoutAPause(t *testing.T) {
	const limit = finishTime + refuseTimeMax + 2*pauseTime
	synctest.Test(t, func(t *testing.T) {
		c := startGuarded(t)
		c.guard.Stop(t.Context())
		began := time.Now()
		sent := c.send(command, 1000, gap)
		if n := c.want(t, "OK", true); n >= sent || time.Since(began) > limit {
			t.Errorf("%d replies to %d commands, in %v", n, sent, time.Since(began))
		}

		c = startGuarded(t)
		c.guard.Stop(t.Context())
		c.send(command+"IN", 1, finishTime+pauseTime)
		c.want(t, "OK", true)
	})
}

// A stop that runs out of time still delivers the replies.
func TestGuardReleases(t *testing.T) {
	for pipeline, codes := range map[string]string{command: "OK", command + down + command: "OK CLUSTERDOWN"} {
		synctest.Test(t, func(t *testing.T) {
			c := startGuarded(t)
			c.guard.Stop(t.Context())
			c.send(pipeline, 1, time.Millisecond)
			c.guard.Release()
			c.want(t, codes, true)
		})
	}
}

// A stop refuses a long pipeline in time, although every read ends within a command, and answers all of it.
func TestGuardStopsWithinALongPipeline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const parts = int(2 * (finishTime + refuseTimeMax) / gap)
		c := startGuarded(t)
		c.guard.Stop(t.Context())
		c.send("IN", 1, 0)
		c.send("CR\r\nIN", parts, gap)
		c.send("CR\r\n", 1, pauseTime)

		c.mu.Lock()
		executed := c.executed
		c.mu.Unlock()
		replies := c.want(t, "OK CLUSTERDOWN", true)
		if replies != parts+1 || executed != int(finishTime/gap)+1 {
			t.Errorf("of %d commands, %d were answered and %d executed", parts+1, replies, executed)
		}
	})
}

func TestWithoutResendsLeavesStringsAlone(t *testing.T) {
	const others = "$-1\r\n$0\r\n\r\n$14\r\n-CLUSTERDOWN x\r\n+OK\r\n"
	got := string(withoutResends([]byte("-CLUSTERDOWN a\r\n" + others + "-CLUSTERDOWN b\r\n")))
	if got != "-BUSY a\r\n"+others+"-BUSY b\r\n" {
		t.Errorf("%q", got)
	}
}

// The refusal can begin where a long pipeline happens to be split between two commands.
func TestGuardAnswersTheTailOfALongPipeline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startGuarded(t)
		c.guard.Stop(t.Context())
		sent := c.send(command, int((finishTime-lastCallTime)/gap)+1, gap)
		c.send("IN", 1, 0)
		sent += c.send("CR\r\nIN", 8, gap)
		sent += c.send("CR\r\n", 1, pauseTime)
		if n := c.want(t, "OK CLUSTERDOWN", true); n != sent {
			t.Errorf("%d replies to %d commands", n, sent)
		}
	})
}
