package short

import (
	"fmt"
	"slices"

	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/verify/caller"
)

// The oracle cannot judge a delete, because the shared key must keep every word. Other clients also seldom write that key
// between a read and the write that depends on it. checkStaleCondition therefore causes that conflict on a separate key.

// A conditionalWriter is a protocol with writes that depend on an earlier read.
type conditionalWriter interface {
	put(key, value string) caller.Outcome
	// writeAfterRead reads an existing key and calls rival. If that returns true, it overwrites or deletes the key on
	// the condition that the key is unchanged since the read. It reports whether that write was acknowledged.
	writeAfterRead(key string, rival func() bool) (form string, acknowledged bool)
}

// checkStaleCondition checks that a conditional write fails if a rival's write was acknowledged after its read.
func (r *run) checkStaleCondition(w conditionalWriter) {
	name := fmt.Sprint("d", r.words.Add(1))
	created := w.put(name, "first")
	if created != caller.Acknowledged {
		return
	}

	rival := func() bool { return w.put(name, "second") == caller.Acknowledged }
	form, acknowledged := w.writeAfterRead(name, rival)
	if acknowledged {
		r.Fail(plan.Linearizability, fmt.Sprintf("%s has succeeded, although %s was overwritten after the read", form, name))
	}
}

func (w *web) put(key, value string) caller.Outcome {
	return w.request(w.plain, w.anyNode(), "PUT /v1/kv/"+key, value).outcome
}

func (w *web) writeAfterRead(key string, rival func() bool) (form string, acknowledged bool) {
	n := w.anyNode()
	method, body := "DELETE", ""
	if oneIn(3) {
		method, body = "PUT", "third"
	}

	if oneIn(2) {
		read := w.request(w.plain, n, "GET /v1/kv/"+key, "")
		if !read.ok() || !rival() {
			return "", false
		}
		written := w.request(w.plain, n, method+" /v1/kv/"+key, body, "If-Match", read.Header.Get("ETag"))
		return method + " with If-Match", written.ok()
	}

	opened := w.request(w.plain, n, "POST /v1/txns", "")
	if !opened.ok() {
		return "", false
	}
	path := fmt.Sprint("/v1/txns/", opened.Txn)
	read := w.request(w.plain, n, "GET "+path+"/kv/"+key, "")
	if !read.ok() || !rival() {
		return "", false
	}
	buffered := w.request(w.plain, n, method+" "+path+"/kv/"+key, body)
	if !buffered.ok() {
		return "", false
	}
	committed := w.request(w.plain, n, "POST "+path, "")
	return method + " in an interactive transaction", committed.ok()
}

func (r redis) put(key, value string) caller.Outcome {
	outcome, _ := caller.OfRedis(r.command("SET %s %s", key, value))
	return outcome
}

func (r redis) writeAfterRead(key string, rival func() bool) (form string, acknowledged bool) {
	conn := r.connect()
	defer conn.Close()
	write := pick("DEL "+key, "SET "+key+" third", "RENAME "+key+" "+key+"-renamed")
	watch := "WATCH " + key
	opening := pick("BEGIN", watch)

	replies := conn.Pipeline(opening, "GET "+key)
	if replies[0] != "+OK" || replies[1] != "$first" || !rival() {
		return "", false
	}

	commands := []string{write, "COMMIT"}
	if opening == watch {
		// A second WATCH of the key must not replace the first one's condition.
		commands = pick([]string{"MULTI", write, "EXEC"}, []string{watch, "MULTI", write, "EXEC"})
	}
	replies = conn.Pipeline(commands...)

	// Every reply counts, because a COMMIT may succeed if the write before it was refused.
	failed := slices.ContainsFunc(replies, func(reply string) bool {
		outcome, _ := caller.OfRedis(reply)
		return outcome != caller.Acknowledged
	})
	return fmt.Sprintf("%q after %s", commands, opening), !failed
}
