package short

import (
	"context"
	"fmt"
	"strings"
	"sync"

	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/respclient"
	"github.com/seaworthy-raft/seaworthy/verify/caller"
)

// A replica merges the concurrent commands of its Redis clients into one log entry: plain writes if their keys differ, and
// scripts if they declare the same key. Clients that each pick any node and any moment seldom meet in this way, so a crowd
// sends its commands to one node at once.

const (
	// writerCrowd exceeds the eight writes in flight from which a replica holds further ones back to merge them.
	writerCrowd = 14
	scriptCrowd = 4

	// costlyScript needs more than the 1 MiB that a script may use beside others, so the replica runs it again alone.
	costlyScript = "string.rep('x',1100000);return(redis.call('strlen','" + key + "'))"
)

// crowd connects some clients to one node, runs them concurrently, and waits for them.
func (r redis) crowd(size int, client func(i int, conn *respclient.Conn)) {
	n := r.anyNode()
	var connected, finished sync.WaitGroup
	connected.Add(size)
	for i := range size {
		finished.Go(func() {
			conn := r.connectTo(n)
			defer conn.Close()
			connected.Done()
			connected.Wait()
			client(i, conn)
		})
	}
	finished.Wait()
}

// scriptsTogether appends to the shared key in transactions with scripts, some of which are costly.
func (r redis) scriptsTogether() {
	r.crowd(scriptCrowd, func(_ int, conn *respclient.Conn) {
		c := r.beginTransaction("EXEC with a script", nil)
		script := pick(costlyScript, "return(redis.call('strlen','"+key+"'))")
		commands := []string{"MULTI", "SET " + lastKey + " " + c.word, "APPEND " + key + " " + c.word, "EVAL " + script + " 0", "EXEC"}
		r.pipeline(conn, part{c, commands})
	})
}

// writeTogether lets each client of a crowd append once to a new key. At the end of the run, it compares keys and replies.
func (r redis) writeTogether() {
	var keys, replies [writerCrowd]string
	for i := range keys {
		keys[i] = fmt.Sprint("c", r.words.Add(1))
	}
	r.crowd(writerCrowd, func(i int, conn *respclient.Conn) { replies[i] = conn.Pipeline("APPEND " + keys[i] + " x")[0] })

	check := func(context.Context) error {
		answer := r.command("MGET %s", strings.Join(keys[:], " "))
		values, ok := strings.CutPrefix(answer, fmt.Sprint("*", writerCrowd, " "))
		if !ok {
			return fmt.Errorf("MGET: %s", answer)
		}
		for i, value := range strings.Fields(values) {
			r.checkSingleAppend(keys[i], replies[i], value)
		}
		return nil
	}
	r.locked(func() { r.finalChecks = append(r.finalChecks, check) })
}

// checkSingleAppend compares the reply to the only write of a key, an APPEND of "x", with the reply to a later read.
func (r redis) checkSingleAppend(key, reply, value string) {
	outcome, _ := caller.OfRedis(reply)
	exists := value != respclient.Nil
	detail := fmt.Sprintf("\nAPPEND %s x: %s\na later read: %s", key, reply, value)
	switch {
	case exists && value != "$x":
		r.Fail(plan.ExactlyOnce, "a write has taken effect twice"+detail)
	case exists && outcome == caller.Refused:
		r.Fail(plan.TruthfulAnswers, "a refused write has taken effect"+detail)
	case !exists && outcome == caller.Acknowledged:
		r.Fail(plan.NoLoss, "an acknowledged write is lost"+detail)
	}
}
