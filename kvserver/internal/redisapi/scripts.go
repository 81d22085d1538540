package redisapi

import (
	"bytes"
	"container/list"
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/resp"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/lua"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/store"
)

// A script runs at the client's replica as an optimistic transaction, so only its writes enter the log. This file has
// the commands, the cache of compiled scripts, and one run of a script. lanes.go decides when scripts run.

var scriptCommands = []command{
	{name: "eval", arity: -3, flags: flagScript | flagWrite,
		summary: "EVAL script numkeys key... arg...: run a Lua script atomically", do: (*clientConn).eval},
	{name: "evalsha", arity: -3, flags: flagScript | flagWrite,
		summary: "Like EVAL, for a script that this replica has cached", do: (*clientConn).eval},
	{name: "eval_ro", arity: -3, flags: flagScript | flagRead,
		summary: "Like EVAL, for a script that must not write", do: (*clientConn).eval},
	{name: "evalsha_ro", arity: -3, flags: flagScript | flagRead,
		summary: "Like EVALSHA, for a script that must not write", do: (*clientConn).eval},
	{name: "script", arity: -2, summary: "Manage this replica's cache of scripts"},
	{name: "script|load", arity: 3, summary: "Cache a script, and return its SHA-1", do: (*clientConn).loadScript},
	{name: "script|exists", arity: -3, summary: "Report which scripts are cached", do: (*clientConn).scriptsExist},
	{name: "script|flush", arity: -2, summary: "Empty the cache", do: (*clientConn).flushScripts},
	{name: "script|kill", arity: 2, summary: "Does nothing: a script stops by itself at its time limit",
		do: func(c *clientConn, _ [][]byte) { c.out.Error("NOTBUSY No scripts in execution right now.") }},
}

// A script first runs within briefLimits, which keep the scripts behind it from waiting for long. If it exceeds them,
// it starts again by itself within fullLimits.
var (
	briefLimits = lua.Limits{Steps: 50_000, Time: 50 * time.Millisecond, Bytes: 1 << 20}
	fullLimits  = lua.Limits{Steps: 25_000_000, Time: time.Second, Bytes: 64 << 20}
)

const (
	briefScriptsMax = 64
	longScriptsMax  = 4
	// briefSourceBytes is the size up to which compiling a script counts as brief.
	briefSourceBytes = 8 << 10
	cacheBytesMax    = 32 << 20
	// replyBytesMax bounds the reply of a script.
	replyBytesMax = unreadBytesMax
)

const nothingDone = ", and nothing was done"

var (
	errScriptTime = node.NewError("too_large",
		"the script has exceeded its time limit of 25 million steps or 1 s (keys that are not in KEYS are slow to read)"+nothingDone)
	errScriptMemory = node.NewError("too_large",
		"the script has exceeded its memory limit of 64 MiB of allocations"+nothingDone)
	errScriptReply = node.NewError("too_large", "the script's reply would have more than 8 MiB"+nothingDone)
	errScriptsBusy = node.Busy("too many scripts are running")
)

// scripts is a server's state for scripts.
type scripts struct {
	cache       scriptCache
	lanes       lanes
	brief, long interpreters
}

func (s *scripts) init() {
	s.brief.init(briefScriptsMax, briefLimits)
	// Long scripts leave at least half of the processors to the replica.
	s.long.init(min(max(runtime.GOMAXPROCS(0)/2, 1), longScriptsMax), fullLimits)
}

// interpreters bounds the number of scripts that run at once, and with it their memory.
type interpreters struct {
	limits lua.Limits
	slots  chan struct{}

	mu   sync.Mutex
	idle []*lua.VM
}

func (p *interpreters) init(count int, limits lua.Limits) {
	p.slots, p.limits = make(chan struct{}, count), limits
}

// acquire waits for an interpreter.
func (p *interpreters) acquire(ctx context.Context) (*lua.VM, error) {
	select {
	case p.slots <- struct{}{}:
	case <-ctx.Done():
		return nil, errScriptsBusy
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.idle) == 0 {
		return lua.NewVM(), nil
	}
	vm := p.idle[len(p.idle)-1]
	p.idle = p.idle[:len(p.idle)-1]
	return vm, nil
}

func (p *interpreters) release(vm *lua.VM) {
	p.mu.Lock()
	p.idle = append(p.idle, vm)
	p.mu.Unlock()
	<-p.slots
}

// scriptCache holds compiled scripts, and evicts the least recently used ones. Clients reload a script after NOSCRIPT.
type scriptCache struct {
	mu    sync.Mutex
	bySHA map[string]*list.Element
	byUse list.List // of *script.Program, the latest first
	bytes int
}

func (s *scriptCache) find(sha string) *lua.Program {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.bySHA[sha]
	if e == nil {
		return nil
	}
	s.byUse.MoveToFront(e)
	return e.Value.(*lua.Program)
}

func (s *scriptCache) add(p *lua.Program) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.bySHA == nil {
		s.bySHA = map[string]*list.Element{}
	}
	if s.bySHA[p.SHA] != nil {
		return
	}
	s.bySHA[p.SHA] = s.byUse.PushFront(p)
	for s.bytes += p.Bytes; s.bytes > cacheBytesMax && s.byUse.Len() > 1; {
		old := s.byUse.Remove(s.byUse.Back()).(*lua.Program)
		delete(s.bySHA, old.SHA)
		s.bytes -= old.Bytes
	}
}

func (s *scriptCache) flush() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.bySHA, s.bytes = nil, 0
	s.byUse.Init()
}

// compile returns the program of a script and caches it, or returns an error reply.
func (c *clientConn) compile(source []byte) (p *lua.Program, refused string) {
	s := &c.server.scripts
	if p = s.cache.find(lua.SHA(source)); p != nil {
		return p, ""
	}
	pool := &s.brief
	if len(source) > briefSourceBytes {
		pool = &s.long
	}
	ctx, cancel := c.context()
	defer cancel()
	vm, err := pool.acquire(ctx)
	if err != nil {
		return nil, errorReply(err)
	}
	defer pool.release(vm)
	if p, err = lua.Compile(source); err != nil {
		return nil, "ERR " + err.Error()
	}
	s.cache.add(p)
	return p, ""
}

func (c *clientConn) loadScript(args [][]byte) {
	if p, refused := c.compile(args[2]); refused != "" {
		c.out.Error(refused)
	} else {
		c.out.Text(p.SHA)
	}
}

func (c *clientConn) scriptsExist(args [][]byte) {
	c.out.Array(len(args) - 2)
	for _, sha := range args[2:] {
		c.out.Int(oneIf(c.server.scripts.cache.find(strings.ToLower(string(sha))) != nil))
	}
}

func (c *clientConn) flushScripts(args [][]byte) {
	mode := strings.ToLower(string(args[len(args)-1]))
	if len(args) > 3 || (len(args) == 3 && mode != "sync" && mode != "async") {
		c.out.Error("ERR SCRIPT FLUSH only support SYNC|ASYNC option")
		return
	}
	c.server.scripts.cache.flush()
	c.out.Status("OK")
}

// evaluation is a parsed EVAL or one of its variants, or another command of a transaction that has one.
type evaluation struct {
	other      *invocation
	program    *lua.Program
	keys, args [][]byte
	readOnly   bool
	refused    string // the error reply, if there is nothing to run
}

func (c *clientConn) parseEval(args [][]byte) (e evaluation) {
	name := lower(args[0], new([24]byte))
	switch count, ok := resp.ParseInt(args[2]); {
	case !ok:
		return evaluation{refused: errValueNumber}
	case count > int64(len(args)-3):
		return evaluation{refused: "ERR Number of keys can't be greater than number of args"}
	case count < 0:
		return evaluation{refused: "ERR Number of keys can't be negative"}
	default:
		e.keys, e.args = args[3:3+count], args[3+count:]
	}
	if !bytes.HasPrefix(name, []byte("evalsha")) {
		e.program, e.refused = c.compile(args[1])
	} else {
		e.program = c.server.scripts.cache.find(strings.ToLower(string(args[1])))
		if e.program == nil {
			e.refused = "NOSCRIPT No matching script. Please use EVAL."
		}
	}
	e.readOnly = bytes.HasSuffix(name, []byte("_ro")) || (e.program != nil && e.program.ReadOnly)
	return e
}

// outOfLimits reports whether a script was aborted for its time or its memory.
func outOfLimits(err error) bool {
	return errors.Is(err, errScriptTime) || errors.Is(err, errScriptMemory)
}

// evaluate runs a script on tx, and appends its reply to out. After an error, neither has changed.
func (r *Server) evaluate(ctx context.Context, pool *interpreters, tx *store.TxnBuffer, e *evaluation,
	out *resp.Reply) error {
	if e.refused != "" {
		out.Error(e.refused)
		return nil
	}
	if e.other != nil {
		return e.other.applyTo(tx, out)
	}
	vm, err := pool.acquire(ctx)
	if err != nil {
		return err
	}
	defer pool.release(vm)
	caller := clientConn{server: r} // receives the replies to the script's commands
	begin := len(out.Bytes)
	err = tx.Atomically(func() error {
		err := vm.Run(r.context, lua.Request{Program: e.program, Keys: e.keys, Args: e.args, Limits: pool.limits,
			Call: func(args [][]byte) ([]byte, error) {
				caller.out.Bytes = caller.out.Bytes[:0]
				err := caller.callFromScript(tx, args, e.readOnly)
				return caller.out.Bytes, err
			}}, out)
		if err == nil && len(out.Bytes)-begin > replyBytesMax {
			out.Bytes = out.Bytes[:begin]
			return errScriptReply
		}
		return err
	})
	switch {
	case errors.Is(err, lua.ErrTime):
		return errScriptTime
	case errors.Is(err, lua.ErrMemory):
		return errScriptMemory
	case err == nil && pool == &r.scripts.brief:
		e.program.Brief.Store(true)
	}
	return err
}

// callFromScript executes a command of a script.
func (c *clientConn) callFromScript(tx *store.TxnBuffer, args [][]byte, readOnly bool) error {
	switch call := c.server.find(args); {
	case call.command == nil:
		c.out.Error(fmt.Sprintf("ERR Unknown Redis command called from script: this server has no '%.128s'", cString(args[0])))
	case call.refused != "":
		c.out.Error("ERR Wrong number of args calling Redis command from script")
	case call.do != nil && call.flags&flagInScript == 0:
		c.out.Error("ERR This Redis command is not allowed from script")
	case call.do != nil:
		call.do(c, args)
	case readOnly && call.flags&flagWrite != 0:
		c.out.Error("ERR Write commands are not allowed from read-only scripts.")
	default:
		err := call.applyTo(tx, &c.out)
		if text, ok := bytes.CutPrefix(c.out.Bytes, []byte("-")); ok && string(text) == errPartLarge+"\r\n" {
			// Redis has no such limit, so the script cannot be expected to handle it.
			return node.NewError("too_large", strings.TrimPrefix(errPartLarge, "ERR ")+nothingDone)
		}
		return err
	}
	return nil
}

// evalInTxn runs a script that is part of a client's transaction.
func (c *clientConn) evalInTxn(ctx context.Context, tx *store.TxnBuffer, args [][]byte) error {
	e, s := c.parseEval(args), &c.server.scripts
	if err := readAhead(tx, e.keys); err != nil {
		return err
	}
	err := c.server.evaluate(ctx, &s.brief, tx, &e, &c.out)
	if outOfLimits(err) {
		err = c.server.evaluate(ctx, &s.long, tx, &e, &c.out)
	}
	return err
}

// execInLane executes the queued commands of a transaction with a script as one job, so that it does not conflict with
// other scripts. It returns false, without any effect, if there is no script or a command needs the connection.
func (c *clientConn) execInLane(calls []invocation) bool {
	isScript := func(call invocation) bool { return call.flags&flagScript != 0 }
	needsConn := func(call invocation) bool { return call.do != nil && !isScript(call) }
	if !slices.ContainsFunc(calls, isScript) || slices.ContainsFunc(calls, needsConn) {
		return false
	}
	all := make([]evaluation, len(calls))
	for i := range calls {
		if call := &calls[i]; isScript(*call) {
			all[i] = c.parseEval(call.args)
		} else {
			all[i] = evaluation{other: call, keys: call.keysOf(), readOnly: call.flags&flagWrite == 0}
		}
	}
	j := c.runInLane(all)
	if errors.Is(j.err, errScriptAlone) {
		j = c.runAlone(j)
	}
	if j.err == nil {
		c.out.Array(len(calls))
	} else {
		j.scripts = []evaluation{{}} // one error for all
	}
	c.deliver(j)
	return true
}

// eval runs a script outside a transaction, together with the scripts that directly follow it in a pipeline.
func (c *clientConn) eval(args [][]byte) {
	began := time.Now()
	all := []evaluation{c.parseEval(args)}
	var followers []invocation
	for len(all) < pipelinedScriptsMax {
		next, err := c.in.Next()
		if err != nil {
			c.held, c.runNow, c.closing = &invocation{refused: "ERR " + err.Error()}, true, true
		}
		if next == nil {
			break
		}
		call := c.server.find(next)
		if call.refused != "" || call.flags&flagScript == 0 {
			defer c.dispatch(next, false) // a skipped command is always the first of a read
			break
		}
		all, followers = append(all, c.parseEval(next)), append(followers, call)
	}
	starts := c.runScripts(all)
	for i := range followers {
		c.server.metrics.note(&followers[i], outcomeOf(c.out.Bytes[starts[i+1]:]))
		c.server.metrics.took(followers[i].kind(), time.Since(began), 1)
	}
}
