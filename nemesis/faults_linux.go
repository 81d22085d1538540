package nemesis

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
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
			return b, freeze(disk(r.Dir, i), requestFreeze)
		}},
	{name: "power", description: "replicas lose power, and with it all unsynced writes", longest: time.Second,
		impossible: (*run).ownDisks, begin: losePower},
	{name: "disk-full", exclusive: true, description: "a disk runs out of space", longest: 4 * time.Second,
		impossible: (*run).ownDisks, begin: func(r *run, i int) (activeFault, error) {
			ballast := filepath.Join(disk(r.Dir, i), "ballast")
			return activeFault{what: "the disk of " + r.names([]int{i}), majority: r.sparesOne(), end: func() error {
				return errors.Join(os.Remove(ballast), osfs.SyncDir(filepath.Dir(ballast)))
			}}, fill(ballast)
		}},
	{name: "descriptors", exclusive: true, description: "a replica runs out of file descriptors", longest: 3 * time.Second,
		begin: exhaustDescriptors},
	{name: "sync-slow", description: "each fsync of one replica, or of all, takes 100 ms longer",
		longest: 4 * time.Second, impossible: withoutStrace, begin: func(r *run, i int) (activeFault, error) {
			who := []int{i}
			if r.draw.IntN(2) == 0 {
				who = r.all()
			}
			end, err := r.slowSyncs(who)
			return activeFault{what: "the fsyncs of " + r.names(who), majority: true, end: end}, err
		}},
	{name: "sync-fail", exclusive: true, description: "an fsync fails, and the replica must be restarted",
		longest: time.Second, impossible: withoutStrace, begin: func(r *run, i int) (activeFault, error) {
			stop, err := r.cluster.inject(i, "error=EIO")
			return activeFault{what: "an fsync of " + r.names([]int{i}), majority: r.sparesOne(), end: func() error {
				err := stop()
				_ = r.cluster.Kill(i) // it may have exited already
				return errors.Join(err, r.cluster.Start(i))
			}}, err
		}},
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
		if faster, err = r.slowSyncs(who); err != nil {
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

// slowSyncs delays each fsync of some replicas, until end is called.
func (r *run) slowSyncs(who []int) (end func() error, err error) {
	var ends []func() error
	err = each(who, func(i int) error {
		end, err := r.cluster.inject(i, fmt.Sprintf("delay_enter=%d", syncDelay.Microseconds()))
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
func (c *Cluster) inject(i int, what string) (stop func() error, err error) {
	pid := c.pid(i)
	if pid == 0 {
		return func() error { return nil }, nil
	}
	ctx, cancel := context.WithCancel(context.Background())
	cmd := exec.CommandContext(ctx, "strace", "-f", "-o", "/dev/null", "-p", fmt.Sprint(pid),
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
	return func() error {
		cancel()
		_ = cmd.Wait()
		return nil
	}, err
}
