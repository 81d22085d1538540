package simtest

import (
	"bufio"
	"os"
	"strings"
	"testing"
	"time"
)

func TestProgressIsShown(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = r.Close(), w.Close() })
	s := &suite{test: "TestLong", seeds: seedRange{7, 1}, progress: w, progressInterval: time.Millisecond}
	s.each(t, func(t *testing.T, _ uint64) {
		line, err := bufio.NewReader(r).ReadString('\n')
		if !strings.HasPrefix(line, "simtest: TestLong: 0 of 1 seeds done, 0 failed, after ") {
			t.Errorf("%q, %v", line, err)
		}
	})
}
