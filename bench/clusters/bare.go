package main

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/host/system/ctxtime"
	"github.com/seaworthy-raft/seaworthy/vfs"
	"github.com/seaworthy-raft/seaworthy/vfs/osfs"
)

var bare = contestant{
	name: "bare-log",
	settings: "not a Raft library, but the limit for one. It is a group-commit log with three copies, which acknowledges a write " +
		"when two have synced it. It has no terms, checksums, snapshots, deadlines or reads, its followers apply nothing, and it " +
		"overwrites one preallocated file in a circle",
	start:    startBare,
	noReads:  true,
	nearOnly: true,
}

// bareFile is one copy of the bare log.
type bareFile struct {
	vfs.File
	at int64
}

const bareFileBytes, bareBlockBytes = 32 << 20, 4 << 10

// append writes b to whole blocks, and syncs it.
func (f *bareFile) append(b []byte) error {
	size := (len(b) + bareBlockBytes - 1) / bareBlockBytes * bareBlockBytes
	if f.at+int64(size) > bareFileBytes {
		f.at = 0
	}
	if _, err := f.WriteAt(slices.Grow(b, size-len(b))[:size], f.at); err != nil {
		return err
	}
	f.at += int64(size)
	return f.Sync()
}

// bareReplica is the leader if its ID is 1. A follower receives the commands as a stream of bytes, and answers with the
// number of bytes that it has synced.
type bareReplica struct {
	place
	file    bareFile
	table   *table
	stop    context.CancelFunc
	closers []io.Closer
	disk    *mailbox[byte]
	calls   sync.Pool // of *blockingCall

	mu        sync.Mutex
	followers []net.Conn
	next      []byte // commands that are not sent yet
	spare     []byte
	sending   bool
	waiting   []*call
	// Positions in the stream.
	sent, committed int
	synced          [3]int
}

func startBare(p place) (replica, error) {
	dir, err := osfs.Open(p.Dir)
	if err != nil {
		return nil, err
	}
	f, err := dir.Create("log")
	if err != nil {
		return nil, err
	}
	if err := errors.Join(f.Fill(bareFileBytes), f.Sync()); err != nil {
		return nil, err
	}
	ctx, stop := context.WithCancel(context.Background())
	r := &bareReplica{place: p, file: bareFile{File: f}, table: newTable(p.Shape), stop: stop, closers: []io.Closer{f, dir},
		disk: newMailbox[byte]()}
	if p.ID == 1 {
		go r.writeOwnCopy(ctx)
		go r.connect(ctx, 1)
		go r.connect(ctx, 2)
		return r, nil
	}
	l, err := net.Listen("tcp", p.Endpoint.Listen)
	if err != nil {
		return nil, err
	}
	r.closers = append(r.closers, l)
	go r.follow(l)
	return r, nil
}

func (r *bareReplica) follow(l net.Listener) {
	conn, err := l.Accept()
	if err != nil {
		return
	}
	defer conn.Close()
	b, ack := make([]byte, 4<<20), make([]byte, 8)
	for synced := uint64(0); err == nil; _, err = conn.Write(ack) {
		n, err := conn.Read(b)
		if err != nil || r.file.append(b[:n]) != nil {
			return
		}
		synced += uint64(n)
		binary.LittleEndian.PutUint64(ack, synced)
	}
}

func (r *bareReplica) writeOwnCopy(ctx context.Context) {
	var b []byte
	for synced := 0; r.disk.wait(ctx); {
		if b = r.disk.take(b); len(b) > 0 && r.file.append(b) == nil {
			synced += len(b)
			r.noteSynced(0, synced)
		}
	}
}

// connect dials a follower, and reads its acknowledgements.
func (r *bareReplica) connect(ctx context.Context, follower int) {
	conn, err := net.Dial("tcp", r.Addresses[follower])
	for ; err != nil; conn, err = net.Dial("tcp", r.Addresses[follower]) {
		ctxtime.Sleep(ctx, 5*time.Millisecond)
		if ctx.Err() != nil {
			return
		}
	}
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	r.mu.Lock()
	r.followers = append(r.followers, conn)
	r.mu.Unlock()
	for in, ack := bufio.NewReader(conn), make([]byte, 8); ; {
		if _, err := io.ReadFull(in, ack); err != nil {
			return
		}
		r.noteSynced(follower, int(binary.LittleEndian.Uint64(ack)))
	}
}

// noteSynced applies and answers the commands that two copies now hold.
func (r *bareReplica) noteSynced(copy, position int) {
	r.mu.Lock()
	r.synced[copy] = position
	sorted := r.synced
	slices.Sort(sorted[:])
	n := (sorted[1] - r.committed) / r.Shape.CommandBytes
	done := r.waiting[:n]
	r.waiting, r.committed = r.waiting[n:], r.committed+n*r.Shape.CommandBytes
	for _, c := range done {
		r.table.put(c.data)
	}
	r.sendAndUnlock()
	for _, c := range done {
		c.finish(nil)
	}
}

// sendAndUnlock sends the next batch once the previous one is committed, or synced here.
func (r *bareReplica) sendAndUnlock() {
	for !r.sending && len(r.next) > 0 && r.sent <= max(r.synced[0], r.committed) {
		b := r.next
		r.next, r.sent, r.sending = r.spare[:0], r.sent+len(b), true
		r.mu.Unlock()
		for _, conn := range r.followers {
			_, _ = conn.Write(b) // the other follower may be enough
		}
		r.disk.put(b...)
		r.mu.Lock()
		r.spare, r.sending = b, false
	}
	r.mu.Unlock()
}

func (r *bareReplica) submit(calls []*call) {
	r.mu.Lock()
	for _, c := range calls {
		r.next, r.waiting = append(r.next, c.data...), append(r.waiting, c)
	}
	r.sendAndUnlock()
}

type blockingCall struct {
	call
	outcome chan error
}

func (r *bareReplica) write(_ context.Context, command []byte) error {
	c, ok := r.calls.Get().(*blockingCall)
	if !ok {
		outcome := make(chan error, 1)
		c = &blockingCall{call{finish: func(err error) { outcome <- err }}, outcome}
	}
	defer r.calls.Put(c)
	c.data = command
	r.submit([]*call{&c.call})
	return <-c.outcome
}

func (r *bareReplica) read(context.Context, []byte) error { return errors.ErrUnsupported }

func (r *bareReplica) leads() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.followers) == 2
}

func (r *bareReplica) close() (err error) {
	r.stop()
	for _, c := range r.closers {
		err = errors.Join(err, c.Close())
	}
	return err
}
