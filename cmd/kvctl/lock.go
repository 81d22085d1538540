package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"os/signal"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/internal/cli"
)

// Exit codes of kvctl lock. The last two are the shell's.
const (
	exitLockLost     = 7
	exitCannotRun    = 126
	exitNoSuchBinary = 127
)

// A command may exit before processes that do a part of its work, as in "dump > >(gzip > file)". Others, such as an agent,
// never exit. They get lingerTime to finish, during which kvctl looks every lingerPoll.
const (
	lingerTime = 2 * time.Second
	lingerPoll = 20 * time.Millisecond

	leftoverWarning = "kvctl: warning: processes that the command left running were terminated, so their output may be " +
		"incomplete; make the command wait for them"
)

// lockRun holds the flags and arguments of kvctl lock.
type lockRun struct {
	*program
	name      string
	ttl, wait time.Duration
	value     string
}

func (p *program) lock() *cobra.Command {
	r := lockRun{program: p}
	cmd := &cobra.Command{
		Use:   "lock NAME -- COMMAND [ARGUMENT...]",
		Short: "Run a command under a lock",
		Long: `lock waits for the lock NAME, runs COMMAND while it renews the lock, and releases it.
Waiters are served in order. The lock is the key NAME. COMMAND finds the fencing token in
KVCTL_LOCK_TOKEN. kvctl forwards the signals INT, QUIT, TERM, HUP, USR1 and USR2 to it.

If the lock cannot be renewed, or kvctl is stopped, COMMAND and all its descendants get
SIGTERM a fifth of --ttl before the lock can expire, and SIGKILL a tenth before. If kvctl
is killed, they get SIGTERM at once and SIGKILL a tenth of --ttl later. Processes that
COMMAND leaves behind get two seconds to finish, and are then ended in the same way,
with a warning. The lock is released when all have exited. Only Linux finds every
descendant; docs/kvd/http-api.md has the limits of each system.

The exit code is that of COMMAND, or:
    4  cluster unavailable; COMMAND has not run
    5  another client held the lock, and --wait has passed; COMMAND has not run
    6  as 4, but the lock may block others until it expires
    7  the lock was lost while COMMAND ran
  126  COMMAND cannot be run
  127  COMMAND was not found`,
		Example: `  kvctl lock locks/migrate -- ./migrate up
  kvctl lock locks/report --wait 0 -- sh -c 'report --token $KVCTL_LOCK_TOKEN'`,
		Args: func(cmd *cobra.Command, args []string) error {
			if cmd.ArgsLenAtDash() != 1 || len(args) < 2 || args[0] == "" {
				return errors.New("want NAME -- COMMAND, as in: kvctl lock locks/migrate -- ./migrate up")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if r.ttl < 100*time.Millisecond || r.wait < 0 {
				return cli.Usagef("--ttl must be at least 100ms, and --wait must not be negative")
			}
			r.name = args[0]
			return r.run(cmd, exec.Command(args[1], args[2:]...))
		},
	}
	f := cmd.Flags()
	f.DurationVar(&r.ttl, "ttl", 10*time.Second, "how long the lock outlives kvctl if that crashes")
	f.DurationVar(&r.wait, "wait", 0, "how long to wait for another holder; 0 does not wait (default: forever)")
	f.StringVar(&r.value, "value", "", "`text` that describes the holder to others (default: host name and process ID)")
	return cmd
}

// lockedCommand is read-locked while kvctl lock waits, and while its command runs.
var lockedCommand sync.RWMutex

func (r *lockRun) run(cmd *cobra.Command, child *exec.Cmd) error {
	if _, err := exec.LookPath(child.Path); err != nil {
		return startError(err)
	}
	lockedCommand.RLock()
	defer lockedCommand.RUnlock()
	signals := make(chan os.Signal, len(forwardedSignals))
	defer signal.Stop(signals)
	l, err := r.acquireUnlessSignaled(cmd, signals)
	if err != nil {
		return err
	}
	catchSignals(signals, forwardedSignals)
	if r.json {
		fmt.Fprintf(cmd.ErrOrStderr(), "{\"token\":%d}\n", l.Token()) // standard output belongs to the command
	}
	child.Stdin, child.Stdout, child.Stderr = r.in, r.out, cmd.ErrOrStderr()
	child.Env = append(os.Environ(), "KVCTL_LOCK_TOKEN="+strconv.FormatUint(l.Token(), 10))
	result := r.supervise(l, child, signals)
	switch err := r.release(cmd, l); {
	case errors.Is(err, client.ErrLockLost):
		return &lockError{code: exitLockLost, err: errors.New(explain(err))}
	case err != nil:
		fmt.Fprintf(cmd.ErrOrStderr(), "kvctl: cannot release the lock, which expires within %v: %s\n", r.ttl, explain(err))
	}
	return result
}

func (r *lockRun) release(cmd *cobra.Command, l *client.Lock) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(cmd.Context()), min(r.timeout, r.ttl))
	defer cancel()
	return l.Unlock(ctx)
}

// acquireUnlessSignaled leaves the queue before SIGTERM or SIGHUP end kvctl, so that the others do not wait for it.
func (r *lockRun) acquireUnlessSignaled(cmd *cobra.Command, signals chan os.Signal) (l *client.Lock, err error) {
	catchSignals(signals, []os.Signal{syscall.SIGTERM, syscall.SIGHUP})
	ctx, cancel := context.WithCancel(cmd.Context())
	defer cancel()
	done := make(chan struct{})
	go func() {
		defer close(done)
		l, err = r.acquire(ctx, cmd)
	}()
	select {
	case <-done:
		return l, err
	case s := <-signals:
		cancel()
		<-done
		if l != nil {
			_ = r.release(cmd, l) // otherwise it expires
		}
		return nil, diedOf(s)
	}
}

// acquire waits for the lock. An unavailable cluster is reported after --timeout, unless the wait has already begun.
func (r *lockRun) acquire(parent context.Context, cmd *cobra.Command) (*client.Lock, error) {
	opts := client.LockOptions{TTL: r.ttl, Value: []byte(r.value)}
	if !cmd.Flags().Changed("value") {
		host, _ := os.Hostname() // the value is only informative
		opts.Value = fmt.Appendf(nil, "%s:%d", host, os.Getpid())
	}
	ctx, cancel := context.WithTimeout(parent, r.timeout)
	defer cancel()
	l, err := r.client.TryLock(ctx, r.name, opts)
	if !errors.Is(err, client.ErrLocked) {
		return l, err
	}
	holder, _ := r.client.Holder(ctx, r.name) // also only informative
	waiting, limited := parent, cmd.Flags().Changed("wait")
	if limited {
		waiting, cancel = context.WithTimeout(waiting, r.wait)
		defer cancel()
	}
	if waiting.Err() == nil {
		if isTerminal(cmd.ErrOrStderr()) {
			fmt.Fprintf(cmd.ErrOrStderr(), "waiting for lock %q, which %.80q holds\n", r.name, holder.Value)
		}
		l, err = r.client.Lock(waiting, r.name, opts)
	}
	switch {
	case err == nil:
		return l, nil
	case parent.Err() != nil:
		return nil, &lockError{code: exitInterrupted}
	case waiting.Err() != nil:
		return nil, &lockError{code: exitConflict, err: fmt.Errorf("lock %q was not acquired within --wait; its holder was %.80q", r.name, holder.Value)}
	}
	return nil, err
}

// catchSignals delivers signals to c, except those that are ignored, as under nohup. A command then inherits that.
func catchSignals(c chan<- os.Signal, signals []os.Signal) {
	for _, s := range signals {
		if !signal.Ignored(s) {
			signal.Notify(c, s)
		}
	}
}

func startError(err error) error {
	if errors.Is(err, exec.ErrNotFound) || errors.Is(err, fs.ErrNotExist) {
		return &lockError{code: exitNoSuchBinary, err: err}
	}
	return &lockError{code: exitCannotRun, err: err}
}

// lockError ends kvctl lock with an exit code. err is nil if there is nothing to print.
type lockError struct {
	code int
	err  error
	die  func() // if set, ends the process as the command has ended
}

func (e *lockError) Error() string { return fmt.Sprintf("exit code %d: %v", e.code, e.err) }

// lockExit prints a lockError and returns its exit code. It reports false for any other error.
func lockExit(err error, stderr io.Writer) (code int, ok bool) {
	e, ok := errors.AsType[*lockError](err)
	if !ok {
		return 0, false
	}
	if e.err != nil {
		fmt.Fprintf(stderr, "kvctl: %s\n", cli.Harmless(e.err.Error()))
	}
	if e.die != nil {
		e.die()
	}
	return e.code, true
}
