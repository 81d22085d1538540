package realdisk

import (
	"context"
	"io"
	"log"
	"maps"
	"math/rand/v2"
	"net/rpc"
	"os"
	"slices"
	"sync"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
)

// The device is a FUSE file behind a loop device, which turns each cache flush into an fsync of the file.
//
//   - A write goes to a volatile cache. A power loss keeps what was flushed, and a random part of the later writes, in
//     sectors or in blocks.
//   - Without power, every request fails.
//   - A request that touches a bad sector fails as a whole. A write cures an unreadable sector, as on a disk that remaps it.
//   - The device is thinly provisioned: a block takes space in a pool from its first write on, and never returns it.
//
// The device has a process and a mount namespace of its own. A process that served a file system and also held its mount
// could never exit, because the kernel would wait for it to answer the unmount's writes.

const (
	deviceBytes = 1 << 30
	sectorBytes = 512
	blockBytes  = 4096
)

type block [blockBytes]byte

// image holds the blocks that are not zero, by number. A block is never modified, so images can share it.
type image map[int64]*block

func (m image) read(p []byte, offset int64) {
	for len(p) > 0 {
		b := m[offset/blockBytes]
		if b == nil {
			b = &block{}
		}
		n := copy(p, b[offset%blockBytes:])
		p = p[n:]
		offset += int64(n)
	}
}

func (m image) write(p []byte, offset int64) {
	for len(p) > 0 {
		number := offset / blockBytes
		var b block
		m.read(b[:], number*blockBytes)
		n := copy(b[offset%blockBytes:], p)
		if b == (block{}) {
			delete(m, number)
		} else {
			m[number] = new(b)
		}
		p = p[n:]
		offset += int64(n)
	}
}

// A write is one that has not been flushed.
type write struct {
	offset int64
	data   []byte
}

// Faults describes what goes wrong with a device from now on.
type Faults struct {
	// Unreadable and Unwritable have the offsets of bad sectors.
	Unreadable, Unwritable []int64
	// NoSpace makes the unwritable sectors fail with ENOSPC, as on a thinly provisioned volume.
	NoSpace bool
	// PoolLimited leaves the pool only PoolBlocks more blocks. A write that needs more than are left fails with ENOSPC.
	PoolLimited bool
	PoolBlocks  int
	// PowerFor, if positive, is the number of the write or flush before which the power fails. Seed decides what is lost.
	PowerFor int
	Seed     uint64
}

// Report describes what has happened since the faults were set.
type Report struct {
	Off     bool // the power has failed
	Dropped int  // bytes that the power loss has cost
	Errors  int  // requests that have met a bad sector or the full pool
}

// Device implements the FUSE file, and the calls with which a test controls it.
type Device struct {
	mu        sync.Mutex
	cached    image // what a read returns
	flushed   image
	unflushed []write
	saved     image
	allocated [deviceBytes / blockBytes]bool // Restore does not change it
	faults    Faults
	report    Report
}

// Set restores the power, and replaces the faults.
func (d *Device) Set(f Faults, _ *struct{}) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.faults = f
	d.report = Report{}
	return nil
}

// Report returns the device's report.
func (d *Device) Report(_ struct{}, r *Report) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	*r = d.report
	return nil
}

// PowerOff makes the power fail now, unless it already has.
func (d *Device) PowerOff(_ struct{}, _ *struct{}) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.report.Off {
		d.losePower()
	}
	return nil
}

// Save keeps a copy of the contents.
func (d *Device) Save(_ struct{}, _ *struct{}) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.saved = maps.Clone(d.cached)
	return nil
}

// Restore returns to the saved contents.
func (d *Device) Restore(_ struct{}, _ *struct{}) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.cached = maps.Clone(d.saved)
	d.flushed = maps.Clone(d.saved)
	d.unflushed = nil
	return nil
}

func (d *Device) losePower() {
	random := rand.New(rand.NewPCG(d.faults.Seed, 0))
	kept := []float64{0, 0.5, 0.9}[random.IntN(3)]
	unit := []int{sectorBytes, blockBytes}[random.IntN(2)]
	for _, w := range d.unflushed {
		offset := w.offset
		for piece := range slices.Chunk(w.data, unit) {
			if random.Float64() < kept {
				d.flushed.write(piece, offset)
			} else {
				d.report.Dropped += len(piece)
			}
			offset += int64(len(piece))
		}
	}

	d.cached = maps.Clone(d.flushed)
	d.unflushed = nil
	d.report.Off = true
}

// powered counts a write or a flush, and reports whether the power lasts for it.
func (d *Device) powered() bool {
	d.faults.PowerFor--
	if d.faults.PowerFor == 0 && !d.report.Off {
		d.losePower()
	}
	return !d.report.Off
}

// within returns a function that reports whether a sector is among some bytes.
func within(offset int64, bytes int) func(sector int64) bool {
	return func(sector int64) bool { return offset <= sector && sector < offset+int64(bytes) }
}

func (d *Device) read(p []byte, offset int64) syscall.Errno {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.report.Off {
		return syscall.EIO
	}
	if slices.ContainsFunc(d.faults.Unreadable, within(offset, len(p))) {
		d.report.Errors++
		return syscall.EIO
	}

	d.cached.read(p, offset)
	return 0
}

func (d *Device) write(p []byte, offset int64) syscall.Errno {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.powered() {
		return syscall.EIO
	}
	if slices.ContainsFunc(d.faults.Unwritable, within(offset, len(p))) {
		d.report.Errors++
		if d.faults.NoSpace {
			return syscall.ENOSPC
		}
		return syscall.EIO
	}

	if !d.allocate(offset, len(p)) {
		d.report.Errors++
		return syscall.ENOSPC
	}

	d.faults.Unreadable = slices.DeleteFunc(d.faults.Unreadable, within(offset, len(p)))
	d.cached.write(p, offset)
	d.unflushed = append(d.unflushed, write{offset, slices.Clone(p)})
	return 0
}

// allocate takes the blocks from the pool that a write is the first to touch, and reports whether the pool has enough.
func (d *Device) allocate(offset int64, bytes int) bool {
	blocks := d.allocated[offset/blockBytes : (offset+int64(bytes)+blockBytes-1)/blockBytes]
	needed := 0
	for _, allocated := range blocks {
		if !allocated {
			needed++
		}
	}
	if d.faults.PoolLimited && needed > d.faults.PoolBlocks {
		return false
	}

	d.faults.PoolBlocks -= needed
	for i := range blocks {
		blocks[i] = true
	}
	return true
}

func (d *Device) flush() syscall.Errno {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.powered() {
		return syscall.EIO
	}

	for _, w := range d.unflushed {
		for n := w.offset / blockBytes; n*blockBytes < w.offset+int64(len(w.data)); n++ {
			d.flushed[n] = d.cached[n]
		}
	}
	d.unflushed = nil
	return 0
}

// deviceFile translates FUSE requests.
type deviceFile struct {
	fs.Inode
	device *Device
}

func (f *deviceFile) Getattr(_ context.Context, _ fs.FileHandle, out *fuse.AttrOut) syscall.Errno {
	out.Mode = 0o600
	out.Size = deviceBytes
	return 0
}

func (f *deviceFile) Open(context.Context, uint32) (fs.FileHandle, uint32, syscall.Errno) {
	return nil, fuse.FOPEN_DIRECT_IO, 0
}

func (f *deviceFile) Read(_ context.Context, _ fs.FileHandle, p []byte, offset int64) (fuse.ReadResult, syscall.Errno) {
	if errno := f.device.read(p, offset); errno != 0 {
		return nil, errno
	}
	return fuse.ReadResultData(p), 0
}

func (f *deviceFile) Write(_ context.Context, _ fs.FileHandle, p []byte, offset int64) (uint32, syscall.Errno) {
	return uint32(len(p)), f.device.write(p, offset)
}

func (f *deviceFile) Fsync(context.Context, fs.FileHandle, uint32) syscall.Errno {
	return f.device.flush()
}

const deviceName = "device"

// pipes is the connection between a test and its device.
type pipes struct {
	io.ReadCloser
	io.Writer
}

// serveDevice is the main function of the device's process. It provides the file deviceName in dir, and answers calls on
// its standard input until that ends.
func serveDevice(dir string) {
	device := &Device{cached: image{}, flushed: image{}}
	root := &fs.Inode{}
	_, err := fs.Mount(dir, root, &fs.Options{
		MountOptions: fuse.MountOptions{DirectMountStrict: true, MaxWrite: 1 << 20, DisableSplice: true},
		OnAdd: func(ctx context.Context) {
			root.AddChild(deviceName, root.NewPersistentInode(ctx, &deviceFile{device: device}, fs.StableAttr{}), false)
		},
	})
	if err == nil {
		err = rpc.Register(device)
	}
	if err != nil {
		log.Fatalf("serve the device: %v", err)
	}
	rpc.ServeConn(pipes{os.Stdin, os.Stdout})
}
