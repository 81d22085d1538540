//go:build unix

package main

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"time"
)

// A command under a lock has to end in time even if kvctl is killed or stopped. kvctl therefore starts a copy of
// itself, the guard, which is the command's parent and exits when all its descendants have:
//
//	kvctl ── guard ── command ── ...
//
// The two talk over a socket. The guard asks how long the lock is still safe, and counts that from its question, so a
// late answer never extends the time.
const (
	guardName = "lock-guard" // its first argument; the socket's descriptor, the TTL and the command follow

	guardAsks    = '?' // from the guard
	guardGivesUp = '!' // from the guard: the time has run out
	// kvctl sends lines with one of these words and a number.
	safeFor    = "safe"   // the answer, in nanoseconds
	lockIsLost = "lost"   // the number is unused
	sendSignal = "signal" // the signal to forward
)

// The guard starts here so that it is also part of a test binary, and stays on the thread that dieWithParent needs.
func init() {
	if len(os.Args) > 3 && os.Args[0] == guardName {
		code, _ := lockExit(runGuard(os.Args[1], os.Args[2], os.Args[3:]), os.Stderr)
		os.Exit(code)
	}
}

// order is a line from kvctl.
type order struct {
	word   string
	number int64
}

type guard struct {
	job
	socket *os.File
	orders chan order // closed when kvctl is gone
	ttl    time.Duration

	asked     time.Time           // zero if the latest question has its answer
	deadline  time.Time           // when the job must be told to exit
	lost      bool                // the deadline has passed
	killAt    time.Time           // zero until the job has been told to exit
	status    *syscall.WaitStatus // of the command, once it has exited
	lingerEnd time.Time           // until when the processes that it has left may finish; zero until it has exited
	warn      sync.Once
}

// runGuard returns nil or a *lockError.
func runGuard(descriptor, ttlText string, command []string) error {
	fd, err1 := strconv.Atoi(descriptor)
	ttl, err2 := time.ParseDuration(ttlText)
	if err := errors.Join(err1, err2); err != nil {
		return &lockError{code: exitUsage, err: err}
	}
	syscall.CloseOnExec(fd)
	g := &guard{socket: os.NewFile(uintptr(fd), "kvctl"), orders: make(chan order), ttl: ttl}
	catchSignals(make(chan os.Signal, 1), append(forwardedSignals, syscall.SIGPIPE)) // only kvctl forwards them
	exits := make(chan os.Signal, 1)
	signal.Notify(exits, syscall.SIGCHLD)
	go g.readOrders()
	var early []order // signals for a command that has not started yet
	for g.ask(); !g.asked.IsZero(); {
		if o, ok := <-g.orders; o.word == sendSignal {
			early = append(early, o)
		} else {
			g.obey(o, ok)
		}
	}
	if !time.Now().Before(g.deadline) {
		g.giveUp()
		return &lockError{code: exitLockLost}
	}
	if err := g.start(command); err != nil {
		return startError(err)
	}
	for _, o := range early {
		g.obey(o, true)
	}
	g.watch(exits)
	if !g.killAt.IsZero() && !g.lost { // only now, because the write may block
		fmt.Fprintln(os.Stderr, leftoverWarning)
	}
	if g.status == nil {
		return &lockError{code: exitLockLost}
	}
	return g.resultOf(*g.status)
}

func (g *guard) readOrders() {
	defer close(g.orders)
	for lines := bufio.NewScanner(g.socket); lines.Scan(); {
		var o order
		_, _ = fmt.Sscan(lines.Text(), &o.word, &o.number) // anything else counts as a loss
		g.orders <- o
	}
}

func (g *guard) ask() {
	g.asked = time.Now()
	_, _ = g.socket.Write([]byte{guardAsks}) // readOrders notices if kvctl is gone
}

func (g *guard) giveUp() {
	g.lost = true
	_, _ = g.socket.Write([]byte{guardGivesUp})
}

// obey acts on an order, or on the end of kvctl if ok is false.
func (g *guard) obey(o order, ok bool) {
	switch {
	case o.word == sendSignal:
		g.forward(syscall.Signal(o.number))
	case o.word == safeFor && !g.asked.IsZero() && !g.lost:
		g.deadline, g.asked = g.asked.Add(time.Duration(o.number)), time.Time{}
	case o.word != safeFor:
		if now := time.Now(); now.Before(g.deadline) {
			g.deadline = now
		}
		g.asked = (time.Time{})
		if !ok {
			g.orders = nil
		}
	}
}

// start starts the command. Like execvp, it gives a script without "#!" to the shell.
func (g *guard) start(command []string) error {
	_, g.shared = foregroundGroup()
	g.adopts = adoptOrphans()
	start := func(cmd *exec.Cmd) error {
		g.cmd, cmd.SysProcAttr = cmd, &syscall.SysProcAttr{Setpgid: !g.shared}
		cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
		dieWithParent(cmd.SysProcAttr)
		return cmd.Start()
	}
	err := start(exec.Command(command[0], command[1:]...))
	if errors.Is(err, syscall.ENOEXEC) {
		err = start(exec.Command("/bin/sh", slices.Concat([]string{"--", g.cmd.Path}, command[1:])...))
	}
	if err == nil {
		_, _ = syscall.Setsid() // signals for kvctl's group or terminal must not stop or kill the guard
	}
	return err
}

// watch returns when no process of the job is left, or the lock is lost and the rest cannot be killed.
func (g *guard) watch(exits <-chan os.Signal) {
	for asked := time.Now(); g.reap(); {
		now := time.Now()
		if !g.lost && !now.Before(g.deadline) {
			g.giveUp()
		}
		if g.status != nil && g.lingerEnd.IsZero() {
			g.lingerEnd = now.Add(lingerTime)
		}
		if g.killAt.IsZero() && (g.lost || (g.status != nil && !now.Before(g.lingerEnd))) {
			g.killAt = now.Add(g.ttl / 10)
			if g.lost { // the guard may have noticed late
				g.killAt = g.deadline.Add(g.ttl / 10)
			}
			g.terminate()
		}
		due := !g.killAt.IsZero() && !now.Before(g.killAt)
		if due && (g.killAll() || g.lost) {
			return
		}
		pause := g.pause(due)
		if g.asked.IsZero() && !g.lost && time.Since(asked) >= pause {
			asked = time.Now()
			g.ask()
		}
		select {
		case <-exits:
		case o, ok := <-g.orders:
			g.obey(o, ok)
		case <-time.After(pause):
		}
	}
}

// pause returns how long the guard may sleep. It asks more often as the deadline nears, so as not to miss a renewal.
func (g *guard) pause(killed bool) time.Duration {
	d := min(g.ttl/20, time.Second)
	if !g.lost {
		d = min(d, max(time.Until(g.deadline)/2, time.Millisecond))
	}
	if g.status != nil && g.killAt.IsZero() {
		d = min(d, lingerPoll)
	}
	if !g.killAt.IsZero() && !killed {
		d = min(d, time.Until(g.killAt))
		if !g.adopts { // no signal reports the end of an orphan
			d = min(d, 20*time.Millisecond)
		}
	}
	return d
}

// reap collects the children that have exited, and reports whether a process of the job may be left.
func (g *guard) reap() bool {
	for {
		var status syscall.WaitStatus
		pid, err := syscall.Wait4(-1, &status, syscall.WNOHANG, nil)
		switch {
		case pid == g.cmd.Process.Pid && g.status == nil:
			g.status = &status
		case pid > 0, err == syscall.EINTR:
		case err != syscall.ECHILD:
			return true
		case g.adopts:
			return false
		default:
			return slices.ContainsFunc(g.doomed, running) || (!g.shared && syscall.Kill(-g.cmd.Process.Pid, 0) == nil)
		}
	}
}

// killAll kills the job's processes, also those that they start meanwhile, and reports whether all are gone. Another
// user's process, or one that waits for a device, can survive.
func (g *guard) killAll() bool {
	for round, began := 0, time.Now(); g.reap(); round++ {
		if round%100 == 0 {
			g.kill()
		}
		for _, pid := range ownChildren() { // their IDs cannot be reused before they are reaped
			_ = syscall.Kill(pid, syscall.SIGKILL)
		}
		if time.Since(began) > killTime {
			g.warn.Do(func() { fmt.Fprintln(os.Stderr, "kvctl: some processes of the command cannot be killed") })
			return false
		}
		time.Sleep(min(time.Duration(round)*10*time.Microsecond, 10*time.Millisecond))
	}
	return true
}

// killTime is how long killed processes may take to exit.
const killTime = 2 * time.Second
