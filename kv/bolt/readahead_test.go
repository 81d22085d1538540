package bolt

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"go.etcd.io/bbolt"
)

func TestReadAheadFetchesTheNextLeaves(t *testing.T) {
	const keys, first, valueBytes = 20_000, 3_000, 1000
	keyOf := func(i int) []byte { return fmt.Appendf(nil, "key%05d", i) }
	d := openDurable(t, filepath.Join(t.TempDir(), "keys"))
	for i := range keys {
		check(t, d.Put(keyOf(i*7919%keys), make([]byte, valueBytes)))
	}
	check(t, d.Save(nil))

	f := d.engine.file
	var fetched, again []byte
	check(t, f.db.View(func(tx *bbolt.Tx) error {
		again = readAhead(f.handle, tx, f.spans.locate(keyOf(first)), func(file *os.File, offset, length int64) {
			b := make([]byte, length)
			check(t, readAt(file, b, offset))
			fetched = append(fetched, b...)
		})
		return nil
	}))

	if len(fetched) > readAheadBytes+os.Getpagesize() || bytes.Compare(again, f.spans.locate(keyOf(first+1000))) < 0 {
		t.Errorf("%d bytes were fetched, and more are due at %q", len(fetched), again)
	}

	// A batch that begins just before that name must find its leaves too.
	for i := first; bytes.Compare(f.spans.locate(keyOf(i-batchBytes/valueBytes)), again) < 0; i++ {
		_, rest, found := bytes.Cut(fetched, keyOf(i))
		if !found {
			t.Fatalf("key %d was not fetched", i)
		}
		fetched = rest
	}
}
