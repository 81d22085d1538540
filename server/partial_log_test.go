package server

import (
	"os"
	"path/filepath"
	"testing"
)

// A power loss during the first start can keep the log's first files, and undo the earlier creation of its lock file.
func TestPartialLogWithoutItsLockFile(t *testing.T) {
	t.Parallel()
	for name, foreign := range map[string]bool{"log-new": false, "founding": false, "log-01.txt": true, "snapshot-1": true} {
		inLab(t, func(l *lab) {
			dir := filepath.Join(l.dirOf(1), "log")
			l.must(os.MkdirAll(dir, 0o700))
			l.must(os.WriteFile(filepath.Join(dir, name), nil, 0o600))
			if foreign {
				wantContains(t, stopsWith(l.t, l.config(1, foundedBy(1))), "holds other files")
			} else {
				l.submit(l.start(1, foundedBy(1)), put("k", "v"))
			}
		})
	}
}
