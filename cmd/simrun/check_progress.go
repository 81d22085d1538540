package main

import (
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/seaworthy-raft/seaworthy/linearizability/recorded"
)

// checkRedraw is the time between two updates of the progress line. A check that ends sooner shows none.
const checkRedraw = 500 * time.Millisecond

// checkProgress follows the reading of a history, and then its check.
type checkProgress struct {
	name string
	in   io.Reader

	mu    sync.Mutex
	bytes uint64
	place recorded.Place // without a part until the check begins
}

// Read implements io.Reader.
func (c *checkProgress) Read(b []byte) (int, error) {
	n, err := c.in.Read(b)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.bytes += uint64(n)
	return n, err
}

func (c *checkProgress) reach(place recorded.Place) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.place = place
}

// show updates the status line until stop is called, which clears it.
func (c *checkProgress) show(status *statusLine) (stop func()) {
	start := time.Now()
	done := make(chan struct{})
	var drawing sync.WaitGroup
	drawing.Go(func() {
		ticker := time.NewTicker(checkRedraw)
		defer ticker.Stop()
		for {
			select {
			case <-ticker.C:
				status.progress(func() string { return c.text(time.Since(start)) })
			case <-done:
				status.clear()
				return
			}
		}
	})
	return func() {
		close(done)
		drawing.Wait()
	}
}

func (c *checkProgress) text(elapsed time.Duration) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	elapsed = elapsed.Round(time.Second)
	part := c.place.Part
	if part == nil {
		return fmt.Sprintf("%s: reading, %s MB so far; %v", c.name, humanize.Comma(int64(c.bytes/1e6)), elapsed)
	}
	percent := 100 * int(c.place.Op) / part.History.Len()
	key := keyPrefix(part.Key)
	return fmt.Sprintf("%s: %schecking line %d, %d%%; %v", c.name, key, c.place.Line(), percent, elapsed)
}
