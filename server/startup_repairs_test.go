package server

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

// spoil overwrites some bytes of the only file that matches a pattern in a replica's log, and returns its name.
func (l *lab) spoil(dir, pattern string, offset int64) string {
	l.t.Helper()
	paths, err := filepath.Glob(filepath.Join(dir, "log", pattern))
	if err != nil || len(paths) != 1 {
		l.t.Fatalf("the files %s are %v: %v", pattern, paths, err)
	}

	f, err := os.OpenFile(paths[0], os.O_WRONLY, 0)
	l.must(err)
	defer f.Close()
	_, err = f.WriteAt([]byte("XXXXXXXX"), offset)
	l.must(err)
	return filepath.Base(paths[0])
}

func TestStartReportsItsRepairs(t *testing.T) {
	for _, pattern := range []string{"snapshot-*", "vote-1", "founding"} {
		inLab(t, func(l *lab) {
			leader, follower := l.startThree()
			id := follower.config.ID
			l.submit(leader, put("key", "value"))
			l.must(follower.Barrier(l.within(time.Minute)))
			_, err := follower.Snapshot(l.within(time.Minute))
			l.must(err)
			l.stop(id)
			name := l.spoil(l.dirOf(id), pattern, 8)

			var log logBuffer
			m := l.start(id, log.install).Measures()
			if !log.has(`level=WARN msg="a file was corrupt`) || !log.has("file="+name) || m.Corruptions.Load() != 1 {
				t.Errorf("no warning names %s, or %d corruptions are counted", name, m.Corruptions.Load())
			}

			time.Sleep(10 * time.Second)
			l.stop(id)
			if m := l.start(id).Measures(); m.Corruptions.Load()+m.TornWrites.Load() > 0 {
				t.Errorf("the next start has counted %d and %d repairs", m.Corruptions.Load(), m.TornWrites.Load())
			}
		})
	}
}

// The first start after a recovery opens the log twice.
func TestRecoveryReportsItsRepairs(t *testing.T) {
	inLab(t, func(l *lab) {
		l.start(1, foundedBy(1))
		time.Sleep(5 * time.Second)
		l.stop(1)
		_, err := Rescue(l.dirOf(1), nil)
		l.must(err)
		name := l.spoil(l.dirOf(1), "vote-1", 8)

		var log logBuffer
		m := l.start(1, foundedBy(1), log.install).Measures()
		if !log.has("file="+name) || m.Corruptions.Load() != 1 {
			t.Errorf("no warning names %s, or %d corruptions are counted", name, m.Corruptions.Load())
		}
	})
}

func TestTornWriteIsNoCorruption(t *testing.T) {
	inLab(t, func(l *lab) {
		l.start(1, foundedBy(1))
		l.stop(1)
		l.must(os.WriteFile(filepath.Join(l.dirOf(1), "log", "snapshot-1"), []byte("its beginning"), 0o600))

		var log logBuffer
		m := l.start(1, foundedBy(1), log.install).Measures()
		if !log.has("file=snapshot-1") || m.TornWrites.Load() != 1 || m.Corruptions.Load() != 0 {
			t.Errorf("no warning names the file, or the counts are %d and %d", m.TornWrites.Load(), m.Corruptions.Load())
		}
	})
}
