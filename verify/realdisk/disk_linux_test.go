package realdisk

import (
	"errors"
	"fmt"
	"net/rpc"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"
)

// fileSystem says how to make and mount a file system.
type fileSystem struct {
	name    string
	mkfs    []string
	options string
}

var fileSystems = []fileSystem{
	// Lazy initialization would write in the background, and use up the requests before a power loss.
	{"ext4", []string{"-q", "-b", "4096", "-N", "4096", "-E", "lazy_itable_init=0,lazy_journal_init=0,nodiscard"}, "errors=remount-ro"},
	{"xfs", []string{"-q", "-K"}, ""},
}

// disk is a file system on a Device. Each mount begins with an empty page cache, as after a reboot.
type disk struct {
	t       *testing.T
	fs      fileSystem
	dir     string // the mount point
	file    string // the device's FUSE file
	device  *rpc.Client
	mounted bool
}

// newDisk returns an empty file system that is not mounted. No other one may be mounted, because the mount namespace of
// the new device would hold on to it.
func newDisk(t *testing.T, fs fileSystem) *disk {
	mkfs, err := exec.LookPath("mkfs." + fs.name)
	if err != nil {
		t.Skip(err)
	}

	served := t.TempDir()
	server := exec.Command("/proc/self/exe")
	server.Env = append(os.Environ(), deviceVariable+"="+served)
	server.Stderr = os.Stderr
	server.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS}
	requests, err := server.StdinPipe()
	check(t, err)
	responses, err := server.StdoutPipe()
	check(t, err)
	check(t, server.Start())

	d := &disk{t: t, fs: fs, dir: t.TempDir(), device: rpc.NewClient(pipes{responses, requests}),
		file: filepath.Join(fmt.Sprintf("/proc/%d/root", server.Process.Pid), served, deviceName)}
	t.Cleanup(func() {
		if d.mounted {
			d.unmount()
		}
		check(t, errors.Join(requests.Close(), server.Wait()))
	})
	d.set(Faults{}) // the answer shows that the file exists

	loop := d.attach()
	defer loop.Close()
	out, err := exec.Command(mkfs, append(fs.mkfs, loop.Name())...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", mkfs, err, out)
	}
	return d
}

// attach returns a loop device for the FUSE file. The kernel detaches it when it is neither open nor mounted.
func (d *disk) attach() *os.File {
	control, err := os.OpenFile(loopControl, os.O_RDWR, 0)
	check(d.t, err)
	defer control.Close()
	file, err := os.OpenFile(d.file, os.O_RDWR, 0)
	check(d.t, err)
	defer file.Close()

	for {
		number, err := unix.IoctlRetInt(int(control.Fd()), unix.LOOP_CTL_GET_FREE)
		check(d.t, err)
		loop, err := os.OpenFile(fmt.Sprint("/dev/loop", number), os.O_RDWR, 0)
		check(d.t, err)

		config := unix.LoopConfig{Fd: uint32(file.Fd()), Info: unix.LoopInfo64{Flags: unix.LO_FLAGS_AUTOCLEAR}}
		err = unix.IoctlLoopConfigure(int(loop.Fd()), &config)
		if err != unix.EBUSY { // otherwise another program has taken it meanwhile
			check(d.t, err)
			return loop
		}
		check(d.t, loop.Close())
	}
}

func (d *disk) mount() {
	d.t.Helper()
	loop := d.attach()
	defer loop.Close()
	check(d.t, os.NewSyscallError("mount", unix.Mount(loop.Name(), d.dir, d.fs.name, unix.MS_NOATIME, d.fs.options)))
	d.mounted = true
}

func (d *disk) unmount() {
	d.t.Helper()
	d.mounted = false
	check(d.t, os.NewSyscallError("unmount", unix.Unmount(d.dir, 0)))
}

func (d *disk) set(f Faults) { check(d.t, d.device.Call("Device.Set", f, nil)) }
func (d *disk) powerOff()    { check(d.t, d.device.Call("Device.PowerOff", struct{}{}, nil)) }
func (d *disk) save()        { check(d.t, d.device.Call("Device.Save", struct{}{}, nil)) }
func (d *disk) restore()     { check(d.t, d.device.Call("Device.Restore", struct{}{}, nil)) }

// fillPool leaves the pool that many free blocks. It first writes back the file system's metadata, because the file system
// gives up if such a write fails.
func (d *disk) fillPool(freeBlocks int) {
	root, err := os.Open(d.dir)
	check(d.t, err)
	defer root.Close()
	check(d.t, unix.Syncfs(int(root.Fd())))
	d.set(Faults{PoolLimited: true, PoolBlocks: freeBlocks})
}

// isWritable reports whether the file system still accepts changes.
func (d *disk) isWritable() bool {
	f, err := os.CreateTemp(d.dir, "probe")
	return err == nil && errors.Join(f.Sync(), f.Close(), os.Remove(f.Name())) == nil
}

func (d *disk) report() (r Report) {
	check(d.t, d.device.Call("Device.Report", struct{}{}, &r))
	return r
}

// locate returns the offset on the device of the sector with a byte of a file. It returns false for a hole, and if a
// running replica has removed the file.
func (d *disk) locate(path string, offset int64) (sector int64, ok bool) {
	const fibmap = 1 // the ioctl that replaces the number of a file's block by that of the device's
	f, err := os.Open(path)
	if errors.Is(err, os.ErrNotExist) {
		return 0, false
	}
	check(d.t, err)
	defer f.Close()

	number := int32(offset / blockBytes)
	_, _, errno := unix.Syscall(unix.SYS_IOCTL, f.Fd(), fibmap, uintptr(unsafe.Pointer(&number)))
	if errno != 0 {
		d.t.Fatalf("locate %s: %v", path, errno)
	}
	return int64(number)*blockBytes + offset%blockBytes/sectorBytes*sectorBytes, number != 0
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
