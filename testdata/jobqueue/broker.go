package jobqueue

import (
	"context"
	"math/rand/v2"
	"net"
	"sync"
	"time"
)

// Lease is how long a worker has a job to itself.
const Lease = 2 * time.Second

const (
	leaseGrace      = 500 * time.Millisecond // allows for clocks that run at different rates
	heartbeat       = 200 * time.Millisecond
	peerTimeout     = 500 * time.Millisecond
	electionTimeout = time.Second
	compactRecords  = 20
)

// Config describes one of three brokers.
type Config struct {
	Listen string
	Peers  []string // the other two brokers
	Dir    string
	Bug    Bug
}

type broker struct {
	Config
	ctx   context.Context
	stop  context.CancelCauseFunc
	peers []chan delivery

	commitMu sync.Mutex // admits one request at a time, from its decision to its replication; taken before mu

	mu      sync.Mutex
	store   *store
	leading int               // the epoch in which this broker became the primary, or 0
	heard   time.Time         // of a primary or a candidate
	leases  map[int]time.Time // when each lease began, by job ID
}

// Run runs a broker until ctx is done or its disk fails.
func Run(ctx context.Context, cfg Config) error {
	st, err := openStore(cfg.Dir, cfg.Bug)
	if err != nil {
		return err
	}
	defer st.log.Close()

	ln, err := net.Listen("tcp", cfg.Listen)
	if err != nil {
		return err
	}
	defer ln.Close()

	b := &broker{Config: cfg, store: st, heard: time.Now()}
	b.ctx, b.stop = context.WithCancelCause(ctx)
	for _, addr := range cfg.Peers {
		queue := make(chan delivery, 4)
		b.peers = append(b.peers, queue)
		go b.send(addr, queue)
	}
	go b.accept(ln)
	go b.every(heartbeat, b.tick)
	go b.every(time.Second, b.compact)

	<-b.ctx.Done()
	return context.Cause(b.ctx)
}

func (b *broker) every(period time.Duration, f func()) {
	for {
		select {
		case <-b.ctx.Done():
			return
		case <-time.After(period/2 + rand.N(period)):
			f()
		}
	}
}

// write runs an operation of the store, and stops the broker if it fails. The caller holds mu.
func (b *broker) write(op func() error) bool {
	if b.ctx.Err() != nil {
		return false
	}
	err := op()
	if err != nil {
		b.stop(err)
	}
	return err == nil
}

func (b *broker) compact() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.store.records < compactRecords {
		return
	}

	if b.Bug == CompactionRace {
		data := seal(b.store.image)
		b.mu.Unlock()
		ok := b.write(func() error { return b.store.writeSnapshot(data) })
		b.mu.Lock()
		if ok {
			b.write(b.store.truncateLog)
		}
		return
	}
	b.write(b.store.checkpoint)
}

func (b *broker) accept(ln net.Listener) {
	for {
		conn, err := ln.Accept()
		if err != nil {
			b.stop(err)
			return
		}
		go b.serve(conn)
	}
}

func (b *broker) serve(conn net.Conn) {
	defer conn.Close()
	for {
		conn.SetDeadline(time.Now().Add(time.Minute))
		req, err := readMessage(conn, b.Bug)
		if err != nil {
			return
		}

		var reply message
		switch req.Op {
		case "ping", "promise", "replicate":
			reply = b.handlePeer(req)
		default:
			reply = b.handleClient(req)
		}

		// After a disk error, the state in memory may be ahead of the disk.
		if b.ctx.Err() != nil || writeMessage(conn, reply) != nil {
			return
		}
	}
}
