package simdisk

import (
	"cmp"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/host/threshold"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/vfs"
	"github.com/seaworthy-raft/seaworthy/wal"
)

// A Disk is the write-ahead log that servers use, on an in-memory file system. It implements sim.Disk.
type Disk struct {
	Files   *vfs.Mem
	Options wal.Options
	Threads Threads
	Shift   threshold.Shift // lowers the thresholds of the log
	// Ready, if not nil, is what a process that starts now would find. Anything that changes the files must set it to
	// nil.
	Ready *opened

	journaled bool
	starts    uint64 // gives each new journal its ID

	// These belong to the current process.
	tasks   []*task
	removed uint64 // wal.Usage.Discarded at the last RemoveObsolete
}

// logDir is the directory that a Disk gives to its log.
type logDir struct {
	*vfs.Mem
	shift threshold.Shift
}

// ThresholdShift implements threshold.Source.
func (d logDir) ThresholdShift() threshold.Shift { return d.shift }

// opened is the result of opening a storage, with its files.
type opened struct {
	files   *vfs.Mem
	Storage replica.Storage
	Found   replica.Opened
	Err     error
}

// New returns an empty disk for the replica at position index. A segmentBytes of zero means 32 KiB. With bigBlocks, the
// disk has blocks of 4 KiB instead of 512 bytes.
func New(index int, founding core.Configuration, segmentBytes uint64, bigBlocks bool) *Disk {
	d := &Disk{Files: vfs.NewMem(), Options: wal.Options{
		New: true, Life: wal.Life{byte(index) + 1}, Founding: founding,
		SegmentBytes: int64(cmp.Or(segmentBytes, 32<<10)), BlockBytes: vfs.SectorBytes,
	}}
	if bigBlocks {
		d.Options.BlockBytes, d.Files.BlockBytes = 4<<10, 4<<10
	}
	return d
}

// Open opens the storage on a copy of the files, without a capacity limit.
func (d *Disk) Open() *opened {
	o := &opened{files: d.Files.Clone()}
	o.Storage = d.On(o.files)
	o.Found, o.Err = o.Storage.Open()
	return o
}

// Take makes the files of Ready the disk's files, and returns the storage that is open on them.
func (d *Disk) Take() (replica.Storage, replica.Opened) {
	r := d.Ready
	r.files.Room = d.Files.Room
	d.Put(r.files)
	return r.Storage, r.Found
}

// Put replaces the files, and ends the process that has used them.
func (d *Disk) Put(files *vfs.Mem) {
	d.Files = files
	d.Ready = nil
	d.tasks = nil
	d.removed = 0
}

// Start implements sim.Disk.
func (d *Disk) Start() replica.Storage {
	d.Files.Restart()
	d.Put(d.Files)
	return d.newLog(d.Files)
}

// PowerLoss implements sim.Disk.
func (d *Disk) PowerLoss(choose func(n int) int) { d.Put(d.Files.Crash(choose)) }

// OnCopy returns an unopened storage on a copy of the files.
func (d *Disk) OnCopy() replica.Storage { return d.On(d.Files.Clone()) }

// On returns an unopened storage for a new process on files, and removes their capacity limit.
func (d *Disk) On(files *vfs.Mem) replica.Storage {
	files.Restart()
	files.Room = 0
	return d.newLog(files)
}

// RollBack replaces the files with those of a backup, or with none if backup is nil. The next start has a boot number
// above boot, unless boot is zero.
func (d *Disk) RollBack(backup *vfs.Mem, boot core.Boot) {
	if backup == nil {
		empty := vfs.NewMem()
		empty.BlockBytes = d.Files.BlockBytes
		d.Put(empty)
		d.Options.Founding = core.Configuration{}
	} else {
		d.Put(backup.Clone())
	}
	for {
		if o, err := d.Start().Open(); err != nil || o.Boot >= boot {
			return
		}
	}
}

// CorruptVote flips a bit in every copy of the term and vote.
func (d *Disk) CorruptVote() {
	d.Ready = nil
	for _, name := range []string{"vote-0", "vote-1"} {
		data, _ := d.Files.Read(name)
		for at := 0; at < len(data); at += vfs.SectorBytes {
			data[at+20] ^= 1
		}
		d.Files.Put(name, data)
	}
}
