package vfs

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"slices"
)

// Mem is an in-memory Dir with fault injection. The zero Mem is not usable; call NewMem. A Mem and its files are not safe
// for concurrent use, even if each goroutine has its own file.
//
// For each file it tracks both what a process reads and what has been synced. Crash decides the fate of the sectors,
// sizes and names that differ between the two.
type Mem struct {
	names map[string]*inode // as a process sees them
	disk  map[string]*inode // as of the last Sync
	moved []move            // since then
	// Room is the capacity in bytes for all files together. Zero means unlimited.
	Room int64
	// BlockBytes is the unit that a torn write can corrupt, including durable sectors next to the written ones. Zero
	// means SectorBytes.
	BlockBytes int
	// Fault, if not nil, is called before each disk operation and returns the fault to inject.
	Fault func(Op) Fault
	// Work counts the writes and syncs of files, and the syncs of the directory.
	Work uint64
	// InUse is the number of open files.
	InUse   int
	process int   // counts Restart: files of earlier processes are closed
	failed  error // of Dir.Sync, in this process
}

// move is a directory operation: the file gets the name to and loses the name from. Either may be "".
type move struct {
	from, to string
	inode    *inode
}

// inode is a file, whatever its name.
type inode struct {
	data []byte // as a process reads them
	// shared is set if a copy of the inode has the same data, which must be copied before it is changed.
	shared bool
	blank  int // the number of trailing zero bytes that have not been written since the file grew
	// size is the size at the last sync, and sizes lists the later sizes, except for the current one.
	size     int
	sizes    []int
	unsynced unsynced
	failed   error // of a sync, in this process
}

// NewMem returns an empty directory.
func NewMem() *Mem { return &Mem{names: map[string]*inode{}, disk: map[string]*inode{}} }

// Clone returns an independent copy of m.
func (m *Mem) Clone() *Mem {
	seen := make(map[*inode]*inode, len(m.names))
	copied := func(n *inode) *inode {
		if n == nil {
			return nil
		}
		if seen[n] == nil {
			n.shared = true
			seen[n] = &inode{data: n.data, shared: true, size: n.size, sizes: slices.Clone(n.sizes), unsynced: n.unsynced.clone(n.data), failed: n.failed}
		}
		return seen[n]
	}
	c := &Mem{names: maps.Clone(m.names), disk: maps.Clone(m.disk), Room: m.Room, BlockBytes: m.BlockBytes, Fault: m.Fault, failed: m.failed}
	for name, n := range m.names { // order does not show: each is copied alone
		c.names[name] = copied(n)
	}
	for name, n := range m.disk { // order does not show: each is copied alone
		c.disk[name] = copied(n)
	}
	for _, v := range m.moved {
		c.moved = append(c.moved, move{v.from, v.to, copied(v.inode)})
	}
	return c
}

func pathError(op, name string, err error) error { return &fs.PathError{Op: op, Path: name, Err: err} }

// Create implements Dir.
func (m *Mem) Create(name string) (File, error) {
	if m.names[name] != nil {
		return nil, pathError("create", name, fs.ErrExist)
	}
	if err := m.ask(OpCreate, name).err(); err != nil {
		return nil, pathError("create", name, err)
	}
	n := &inode{}
	m.move(move{to: name, inode: n})
	m.InUse++
	return &memFile{m: m, inode: n, name: name, process: m.process}, nil
}

// Open implements Dir.
func (m *Mem) Open(name string) (File, error) {
	n := m.names[name]
	if n == nil {
		return nil, pathError("open", name, fs.ErrNotExist)
	}
	m.InUse++
	return &memFile{m: m, inode: n, name: name, process: m.process}, nil
}

// Restart simulates a process restart without a power loss. It closes all files and clears sync errors, and loses no
// data.
func (m *Mem) Restart() {
	m.process++
	m.InUse = 0
	m.failed = nil
	for _, n := range m.names { // order does not show: each is handled alone
		n.failed = nil
	}
}

// Rename implements Dir.
func (m *Mem) Rename(from, to string) error {
	n := m.names[from]
	if n == nil {
		return pathError("rename", from, fs.ErrNotExist)
	}
	if err := m.ask(OpRename, to).err(); err != nil {
		return pathError("rename", to, err)
	}
	if from != to {
		m.move(move{from, to, n})
	}
	return nil
}

// Remove implements Dir.
func (m *Mem) Remove(name string) error {
	n := m.names[name]
	if n == nil {
		return pathError("remove", name, fs.ErrNotExist)
	}
	if err := m.ask(OpRemove, name).err(); err != nil {
		return pathError("remove", name, err)
	}
	m.move(move{from: name, inode: n})
	return nil
}

func (m *Mem) move(v move) {
	v.apply(m.names)
	m.moved = append(m.moved, v)
}

func (v *move) apply(names map[string]*inode) {
	if v.from != "" {
		delete(names, v.from)
	}
	if v.to != "" {
		names[v.to] = v.inode
	}
}

// Names implements Dir.
func (m *Mem) Names() ([]string, error) { return sortedNames(m.names), nil }

func sortedNames(files map[string]*inode) []string {
	names := make([]string, 0, len(files))
	for name := range files { // order does not show: they are sorted
		names = append(names, name)
	}
	slices.Sort(names)
	return names
}

// Sync implements Dir.
func (m *Mem) Sync() error {
	if m.failed == nil {
		m.failed = m.ask(OpSyncDir, "").err()
	}
	if m.failed != nil {
		return pathError("sync", ".", m.failed)
	}
	for i := range m.moved {
		m.moved[i].apply(m.disk)
	}
	clear(m.moved)
	m.moved = m.moved[:0]
	return nil
}

// Used returns the size of all files, in bytes.
func (m *Mem) Used() (bytes int64) {
	for _, n := range m.names { // order does not show: a sum
		bytes += int64(len(n.data))
	}
	return bytes
}

// memFile is an open file of a Mem.
type memFile struct {
	m       *Mem
	inode   *inode
	name    string
	process int // the process that opened it; -1: closed
}

// open returns an error if the file is closed.
func (f *memFile) open(op string) error {
	if f.process != f.m.process {
		return pathError(op, f.name, fs.ErrClosed)
	}
	return nil
}

// writable returns an error if the file is closed, or if its sync has failed.
func (f *memFile) writable(op string) error {
	if err := f.open(op); err != nil {
		return err
	}
	if f.inode.failed != nil {
		return pathError(op, f.name, f.inode.failed)
	}
	return nil
}

// ReadAt implements File.
func (f *memFile) ReadAt(p []byte, off int64) (int, error) {
	if err := f.open("read"); err != nil {
		return 0, err
	}
	if off < 0 {
		return 0, pathError("read", f.name, fs.ErrInvalid)
	}
	if err := f.m.askAt(OpRead, f.name, off, len(p)).err(); err != nil {
		return 0, pathError("read", f.name, err)
	}
	n := 0
	if off < int64(len(f.inode.data)) {
		n = copy(p, f.inode.data[off:])
	}
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}

// Lend returns the contents without copying them. They stay unchanged, because the next write copies them first.
// Package wal looks for this method.
func (f *memFile) Lend() ([]byte, bool) {
	if f.open("read") != nil || f.m.Fault != nil {
		return nil, false
	}
	f.inode.shared = true
	return f.inode.data[:len(f.inode.data):len(f.inode.data)], true
}

// WriteAt implements File.
func (f *memFile) WriteAt(p []byte, off int64) (int, error) {
	if err := f.writable("write"); err != nil {
		return 0, err
	}
	if off < 0 {
		return 0, pathError("write", f.name, fs.ErrInvalid)
	}
	whole := len(p)
	var fault error
	switch v := f.m.askAt(OpWrite, f.name, off, len(p)); v {
	case FaultNone:
	case FaultShort:
		p, fault = p[:whole/2], errFault
	case FaultLost:
		return whole, nil
	case FaultMisplaced:
		off += SectorBytes
	default:
		return 0, pathError("write", f.name, v.err())
	}
	if grown := off + int64(len(p)) - int64(len(f.inode.data)); f.m.Room > 0 && grown > 0 {
		if over := f.m.Used() + grown - f.m.Room; over > 0 {
			p, fault = p[:max(int64(len(p))-over, 0)], ErrFull
		}
	}
	f.inode.write(p, int(off))
	if fault != nil {
		return len(p), pathError("write", f.name, fault)
	}
	return whole, nil
}

// Size implements File.
func (f *memFile) Size() (int64, error) {
	if err := f.open("size"); err != nil {
		return 0, err
	}
	return int64(len(f.inode.data)), nil
}

// Truncate implements File.
func (f *memFile) Truncate(size int64) error {
	if err := f.writable("truncate"); err != nil {
		return err
	}
	if size < 0 {
		return pathError("truncate", f.name, fs.ErrInvalid)
	}
	if err := f.m.ask(OpTruncate, f.name).err(); err != nil {
		return pathError("truncate", f.name, err)
	}
	if grown := size - int64(len(f.inode.data)); f.m.Room > 0 && grown > 0 && f.m.Used()+grown > f.m.Room {
		return pathError("truncate", f.name, ErrFull)
	}
	f.inode.resize(int(size))
	return nil
}

// Fill implements File.
func (f *memFile) Fill(size int64) error {
	if err := f.writable("fill"); err != nil {
		return err
	}
	if size < 0 || len(f.inode.data) > 0 {
		return pathError("fill", f.name, fs.ErrInvalid)
	}
	if err := f.m.askAt(OpWrite, f.name, 0, int(size)).err(); err != nil {
		return pathError("fill", f.name, err)
	}
	if f.m.Room > 0 && f.m.Used()+size > f.m.Room {
		return pathError("fill", f.name, ErrFull)
	}
	f.inode.resize(int(size))
	return nil
}

// Sync implements File.
func (f *memFile) Sync() error {
	if err := f.writable("sync"); err != nil {
		return err
	}
	n := f.inode
	if err := f.m.ask(OpSync, f.name).err(); err != nil {
		n.failed = err
		n.unsynced.forget(n.data)
		return pathError("sync", f.name, err)
	}
	n.sync()
	return nil
}

// sync puts the size, and all sectors but the forgotten ones, on the disk.
func (n *inode) sync() {
	n.size, n.sizes = len(n.data), n.sizes[:0]
	n.unsynced.synced(n.data)
}

// durable returns a file with the contents as of the last sync.
func (n *inode) durable() *inode {
	changed := n.unsynced.settle(n.data)
	if len(changed) == 0 && n.size == len(n.data) {
		n.shared = true
		return &inode{data: n.data, shared: true, size: n.size}
	}
	b := make([]byte, n.size)
	copy(b, n.data)
	for _, s := range changed {
		at := contentOf(b, s.index)
		clear(at[copy(at, s.disk):])
	}
	return &inode{data: b, size: n.size}
}

// Close implements File.
func (f *memFile) Close() error {
	if err := f.open("close"); err != nil {
		return err
	}
	f.process = -1
	f.m.InUse--
	return nil
}

// write changes the contents, and remembers what the sectors held in between.
func (n *inode) write(p []byte, off int) {
	if len(p) == 0 {
		return
	}
	end, old := off+len(p), len(n.data)
	if off == old && !n.shared { // no zeros are needed, and a file that grows in pieces is not copied for each
		n.sizes = append(n.sizes, old)
		n.unsynced.note(n.data, old, end, end)
		n.data, n.blank = append(n.data, p...), 0
		return
	}
	if end > old {
		n.resize(end)
	}
	if off < old { // the part after the old end has been noted already
		n.unsynced.note(n.written(), off, min(end, old), end)
	}
	n.own()
	copy(n.data[off:], p)
	n.blank = min(n.blank, len(n.data)-end)
}

// written is the data without the blank part.
func (n *inode) written() []byte { return n.data[:len(n.data)-n.blank] }

// own copies the data if another inode has it too.
func (n *inode) own() {
	if n.shared {
		n.data, n.shared = slices.Clone(n.data), false
	}
}

// resize changes the size; what is new is zero.
func (n *inode) resize(size int) {
	old := len(n.data)
	if size == old {
		return
	}
	n.sizes = append(n.sizes, old)
	if size < old {
		n.unsynced.note(n.written(), size, old, old)
		n.data, n.blank = n.data[:size:size], max(0, n.blank-(old-size))
		return
	}
	n.unsynced.note(n.data, old, size, size)
	n.blank += size - old
	if size <= cap(n.data) && !n.shared {
		n.data = n.data[:size]
		clear(n.data[old:])
		return
	}
	data := make([]byte, size)
	copy(data, n.data)
	n.data, n.shared = data, false
}

// contentOf returns the part of data in sector i, which is short at the end.
func contentOf(data []byte, i int) []byte {
	lo := min(i*SectorBytes, len(data))
	return data[lo:min(lo+SectorBytes, len(data))]
}

// Read returns the contents of a file, for tests.
func (m *Mem) Read(name string) ([]byte, error) {
	n := m.names[name]
	if n == nil {
		return nil, pathError("read", name, fs.ErrNotExist)
	}
	return slices.Clone(n.data), nil
}

// Put creates or replaces a file with these contents, durably. Tests use it to corrupt files.
func (m *Mem) Put(name string, data []byte) {
	n := &inode{data: slices.Clone(data), size: len(data)}
	m.names[name], m.disk[name] = n, n
}

// errFault is the error of an injected fault.
var errFault = errors.New("vfs: input/output error")

func (m *Mem) ask(kind OpKind, name string) Fault { return m.askAt(kind, name, 0, 0) }

func (m *Mem) askAt(kind OpKind, name string, off int64, bytes int) Fault {
	if kind == OpWrite || kind == OpSync || kind == OpSyncDir {
		m.Work++
	}
	if m.Fault == nil {
		return FaultNone
	}
	return m.Fault(Op{kind, name, off, bytes})
}

func (o Op) String() string { return fmt.Sprintf("%v %s %d+%d", o.Kind, o.Name, o.Offset, o.Bytes) }
