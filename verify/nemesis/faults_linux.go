package nemesis

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/seaworthy-raft/seaworthy/vfs/osfs"
)

// linuxFaults are available only on Linux.
var linuxFaults = []fault{
	{name: "disk-stall", exclusive: true, description: "a disk stalls", longest: 2 * time.Second,
		impossible: (*run).ownDisks, begin: func(r *run, i int) (activeFault, error) {
			b := activeFault{what: "the disk of " + r.names([]int{i}), majority: r.sparesOne()}
			b.end = func() error { return freeze(disk(r.Dir, i), requestThaw) }
			yielded := r.leaderChanged(i)
			b.effective = func() bool {
				s, _ := r.status(i)
				return s.Unfit != "" || yielded()
			}
			return b, freeze(disk(r.Dir, i), requestFreeze)
		}},
	{name: "power", description: "replicas lose power, and with it all unsynced writes", longest: time.Second,
		impossible: (*run).ownDisks, begin: losePower},
	{name: "disk-full", exclusive: true, description: "a disk runs out of space", longest: 4 * time.Second,
		impossible: (*run).ownDisks, begin: fillDisk},
	{name: "descriptors", exclusive: true, description: "a replica runs out of file descriptors", longest: 3 * time.Second,
		begin: exhaustDescriptors},
	{name: "sync-slow", description: "each fsync of one replica, or of all, takes 100 ms longer",
		longest: 4 * time.Second, impossible: withoutStrace, begin: func(r *run, i int) (activeFault, error) {
			who := []int{i}
			if r.draw.IntN(2) == 0 {
				who = r.all()
			}
			hit := new(atomic.Bool)
			end, err := r.slowSyncs(who, hit)
			return activeFault{what: "the fsyncs of " + r.names(who), majority: true, effective: hit.Load, end: end}, err
		}},
	{name: "sync-fail", exclusive: true, description: "an fsync fails, and the replica must be restarted",
		longest: time.Second, impossible: withoutStrace, begin: func(r *run, i int) (activeFault, error) {
			hit := new(atomic.Bool)
			stop, err := r.cluster.inject(i, "error=EIO", hit)
			b := activeFault{what: "an fsync of " + r.names([]int{i}), majority: r.sparesOne(), effective: hit.Load}
			b.end = func() error {
				err := stop()
				_ = r.cluster.Kill(i) // it may have exited already
				return errors.Join(err, r.cluster.Start(i))
			}
			return b, err
		}},
}

// fillDisk leaves no space on a replica's disk, and asks it for a snapshot. Its log alone would seldom notice, because that
// allocates its space in advance.
func fillDisk(r *run, i int) (activeFault, error) {
	ballast := filepath.Join(disk(r.Dir, i), "ballast")
	b := activeFault{what: "the disk of " + r.names([]int{i}), majority: r.sparesOne()}
	b.effective = r.watchLog(i, noSpace)
	if err := fill(ballast); err != nil {
		return b, err
	}

	ctx, cancel := context.WithCancel(r.ctx)
	go func() { _ = r.callReplica(ctx, i, http.MethodPost, "/v1/snapshot", nil) }()
	b.end = func() error {
		cancel()
		return errors.Join(os.Remove(ballast), osfs.SyncDir(filepath.Dir(ballast)))
	}
	return b, nil
}

// What a replica logs when it runs out of disk space, or of file descriptors.
var (
	noSpace       = regexp.MustCompile("the disk is (too )?full|no space left")
	noDescriptors = regexp.MustCompile("too many open files")
)

// watchLog returns a function that reports whether the replica at place i has logged a complaint since.
func (r *run) watchLog(i int, complaint *regexp.Regexp) func() bool {
	name := filepath.Join(outputDir(r.Dir, r.cluster.ID(i)), "log")
	count := func() int {
		log, _ := os.ReadFile(name) // a log that cannot be read shows nothing
		return len(complaint.FindAllIndex(log, -1))
	}
	before := count()
	return func() bool { return count() > before }
}

// diskMiB is the size of a replica's own disk.
const diskMiB = 256

// ownDisks mounts a separate disk for each replica, at its first call. It returns why that is impossible, or "".
func (r *run) ownDisks() string {
	if r.mounted {
		return r.noDisks
	}
	r.mounted = true
	for i := range r.n {
		unmount, err := mount(disk(r.Dir, i), diskMiB)
		if err != nil {
			r.noDisks = err.Error()
			break
		}
		r.cleanups = append(r.cleanups, unmount)
	}
	return r.noDisks
}

// mount creates a disk image of mib MiB beside the directory at, and mounts it there.
func mount(at string, mib int) (unmount func() error, err error) {
	if os.Getuid() != 0 {
		return nil, errors.New("only root can mount disks")
	}
	image := at + ".image"
	for _, line := range []string{
		fmt.Sprintf("truncate -s %dM %s", mib, image), "mkfs.ext4 -q -m 0 " + image, "mkdir -p " + at, fmt.Sprintf("mount -o loop %s %s", image, at),
	} {
		if err := command(line); err != nil {
			return nil, fmt.Errorf("cannot mount a disk image: %w", err)
		}
	}
	return func() error { return command("umount " + at) }, nil
}

// losePower kills replicas, and drops their unsynced writes. With strace it first delays their fsyncs, so that some are
// in flight; otherwise the kernel would complete them.
func losePower(r *run, i int) (activeFault, error) {
	who := []int{i}
	if r.draw.IntN(2) == 0 {
		who = r.all()
	}
	faster := func() error { return nil }
	if withoutStrace(r) == "" {
		var err error
		if faster, err = r.slowSyncs(who, new(atomic.Bool)); err != nil {
			return activeFault{}, errors.Join(err, faster())
		}
		time.Sleep(time.Duration(r.draw.Int64N(int64(2 * syncDelay))))
	}
	at := r.work.Now()
	b, err := r.down(who, r.cluster.Kill)
	b.at = at
	return b, errors.Join(err, faster(), each(who, func(i int) error { return dropUnsynced(disk(r.Dir, i)) }))
}

// syncDelay is the delay added to a slow fsync.
const syncDelay = 100 * time.Millisecond

// slowSyncs delays each fsync of some replicas, until end is called. hit is as in inject.
func (r *run) slowSyncs(who []int, hit *atomic.Bool) (end func() error, err error) {
	var ends []func() error
	err = each(who, func(i int) error {
		end, err := r.cluster.inject(i, fmt.Sprintf("delay_enter=%d", syncDelay.Microseconds()), hit)
		if err == nil {
			ends = append(ends, end)
		}
		return err
	})
	return func() (all error) {
		for _, end := range ends {
			all = errors.Join(all, end())
		}
		return all
	}, err
}

// dropUnsynced remounts a disk from a copy of its image, which lacks what is only in the page cache. The disk must not
// be in use.
func dropUnsynced(at string) error {
	image := at + ".image"
	for changed := true; changed; { // during the copy
		before, err := os.Stat(image)
		if err != nil {
			return err
		}
		if err := command("cp --sparse=always " + image + " " + image + ".now"); err != nil {
			return err
		}
		after, err := os.Stat(image)
		if err != nil {
			return err
		}
		changed = !after.ModTime().Equal(before.ModTime())
	}
	for _, line := range []string{"umount " + at, "mv " + image + ".now " + image, "mount -o loop " + image + " " + at} {
		if err := command(line); err != nil {
			return err
		}
	}
	return nil
}

func command(line string) error {
	words := strings.Fields(line)
	if out, err := exec.Command(words[0], words[1:]...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w %s", line, err, out)
	}
	return nil
}

// The ioctl requests FIFREEZE and FITHAW. A frozen file system blocks all writes, like a stalled disk.
const (
	requestFreeze = 0xc0045877
	requestThaw   = 0xc0045878
)

func freeze(at string, request uintptr) error {
	f, err := os.Open(at)
	if err != nil {
		return err
	}
	defer f.Close()
	if _, _, e := syscall.Syscall(syscall.SYS_IOCTL, f.Fd(), request, 0); e != 0 {
		return fmt.Errorf("freeze or thaw %s: %w", at, e)
	}
	return nil
}

// fill creates a file that takes all free space on its disk.
func fill(name string) error {
	f, err := os.Create(name)
	if err != nil {
		return err
	}
	defer f.Close()
	for size := int64(diskMiB << 20); size >= 4096; size /= 2 {
		for at := int64(0); err == nil; {
			if info, failed := f.Stat(); failed == nil {
				at = info.Size()
			}
			err = syscall.Fallocate(int(f.Fd()), 0, at, size)
		}
		if !errors.Is(err, syscall.ENOSPC) {
			return err
		}
		err = nil
	}
	return nil
}

// withoutStrace returns why faults cannot be injected into system calls, or "".
func withoutStrace(*run) string {
	if err := command("strace -f -o /dev/null true"); err != nil {
		return "strace does not work: " + err.Error()
	}
	return ""
}

// inject attaches strace to the replica at place i, and applies the injection what to each fsync until stop is called.
// It sets hit once strace has intercepted an fsync.
func (c *Cluster) inject(i int, what string, hit *atomic.Bool) (stop func() error, err error) {
	pid := c.pid(i)
	if pid == 0 {
		return func() error { return nil }, nil
	}
	ctx, cancel := context.WithCancel(context.Background())
	cmd := exec.CommandContext(ctx, "strace", "-f", "-p", fmt.Sprint(pid),
		"-e", "trace=fsync,fdatasync", "-e", "inject=fsync,fdatasync:"+what)
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) } // strace detaches
	cmd.WaitDelay = time.Second                                           // it sometimes hangs if the replica has exited
	stderr, err := cmd.StderrPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		cancel()
		return nil, err
	}
	_, err = stderr.Read(make([]byte, 1)) // strace reports that it has attached
	go func() {                           // until Wait closes the pipe
		for trace := bufio.NewScanner(stderr); trace.Scan(); {
			if strings.Contains(trace.Text(), "sync(") {
				hit.Store(true)
			}
		}
	}()
	return func() error {
		cancel()
		_ = cmd.Wait()
		return nil
	}, err
}
