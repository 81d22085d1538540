package realdisk

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync"
)

const (
	// writers is the number of concurrent clients. A multiraft host uses its journal only if several groups write.
	writers       = 4
	keysPerWriter = 8
)

// history is what the clients know about each key. A key has one writer, which numbers its values.
type history [writers * keysPerWriter]struct {
	// acknowledged is the latest version that a write or a read has confirmed, and sent the latest that may exist.
	acknowledged, sent uint64
}

// valueOf returns a version of a key's value. It cannot be compressed, and its size varies from a part of a block to many.
func valueOf(key int, version uint64) []byte {
	var seed [32]byte
	seed[0] = byte(key)
	binary.LittleEndian.PutUint64(seed[1:], version)
	source := rand.NewChaCha8(seed)

	sizes := []int{10, 10, 5_000, 20_000, 150_000}
	value := make([]byte, sizes[source.Uint64()%uint64(len(sizes))])
	_, _ = source.Read(value) // it cannot fail
	binary.LittleEndian.PutUint64(value, version)
	return value
}

// errStopped is the result of a call that its stop function has ended.
var errStopped = errors.New("stopped")

func never() bool { return false }

// write has each writer send that many values to p. A writer that gets an error sends a later value, until p exits or stop
// returns true.
func (h *history) write(p *process, each int, stop func() bool) error {
	var running sync.WaitGroup
	var errs [writers]error
	for writer := range writers {
		running.Go(func() {
			for i := 0; i < each && errs[writer] == nil; i++ {
				errs[writer] = h.put(p, writer*keysPerWriter+i%keysPerWriter, stop)
			}
		})
	}
	running.Wait()
	return cmp.Or(errs[:]...)
}

func (h *history) put(p *process, key int, stop func() bool) error {
	k := &h[key]
	err := p.await(func() bool {
		k.sent++
		status, _ := p.request(http.MethodPut, key, valueOf(key, k.sent))
		if status/100 == 2 {
			k.acknowledged = k.sent
		}
		return k.acknowledged == k.sent || stop()
	})
	if err == nil && k.acknowledged != k.sent {
		return errStopped
	}
	return err
}

// errLost means that a replica has answered with less than was acknowledged.
var errLost = errors.New("an acknowledged write is lost")

// verify reads every key at p, until p exits or stop returns true.
func (h *history) verify(p *process, stop func() bool) error {
	for key := range h {
		var status int
		var value []byte
		answered := func() bool { return status == http.StatusOK || status == http.StatusNotFound }
		err := p.await(func() bool {
			status, value = p.request(http.MethodGet, key, nil)
			return answered() || stop()
		})
		if err != nil {
			return err
		}
		if !answered() {
			return errStopped
		}

		var version uint64
		if status == http.StatusOK && len(value) >= 8 {
			version = binary.LittleEndian.Uint64(value)
		}
		k := &h[key]
		if status == http.StatusOK && (version > k.sent || !bytes.Equal(value, valueOf(key, version))) {
			return fmt.Errorf("%w: replica %d has a value for key %d that was never written", errLost, p.id, key)
		}
		if version < k.acknowledged {
			return fmt.Errorf("%w: replica %d has version %d of key %d, want %d or later", errLost, p.id, version, key, k.acknowledged)
		}
		k.acknowledged = version
	}
	return nil
}

// verifyAll reads every key at every replica.
func (h *history) verifyAll(c cluster, stop func() bool) error {
	for _, p := range c {
		if err := h.verify(p, stop); err != nil {
			return err
		}
	}
	return nil
}
