package wal

import (
	"encoding/binary"
	"errors"
	"runtime"
	"slices"
	"testing"

	"github.com/seaworthy-raft/seaworthy/core/digest"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/vfs"
)

// hostile changes one word of a file, or a few, and makes the digests right again: a disk does not do that, but people
// can. It returns the changed file.
func hostile(name string, data []byte, life Life, draw func(n int) int) []byte {
	le := binary.LittleEndian
	data = slices.Clone(data)
	word := func(b []byte, from int) {
		v := []uint64{0, 1, 2, 511, 1 << 20, 1 << 31, 1 << 32, 1<<63 - 1, 1 << 63, 1<<64 - 1, uint64(draw(5000)), uint64(draw(1<<30)) << 30}
		if at := from + 8*draw(max((len(b)-from)/8, 1)); at+8 <= len(b) {
			le.PutUint64(b[at:], v[draw(len(v))])
		}
	}
	if n, ok := segmentNumber(name); ok {
		var frames []int
		for at := 0; at < len(data); at += vfs.SectorBytes {
			if _, ok := readFrame(data[at:], life, n, uint64(at)); ok {
				frames = append(frames, at)
			}
		}
		if len(frames) == 0 {
			return data
		}
		b := data[frames[draw(len(frames))]:]
		length, _ := frameContent(b)
		if length > len(b)-frameHeaderBytes {
			return data
		}
		content := b[frameHeaderBytes:][:length]
		switch {
		case draw(2) == 0 && length > 0:
			content[draw(min(length, 60))] = byte(draw(256))
		case draw(2) == 0 && length > 0:
			word(content, draw(8))
		default:
			word(b[:112], 40)
		}
		if draw(8) == 0 {
			data = data[:len(data)-draw(len(data))]
			if len(b) <= frameHeaderBytes+50 || len(data) < frameHeaderBytes+50 {
				return data
			}
			le.PutUint64(data[frameHeaderBytes+1:], uint64(len(data)))
			b = data
			length, _ = frameContent(b)
			if length > len(b)-frameHeaderBytes {
				return data
			}
			content = b[frameHeaderBytes:][:length]
		}
		le.PutUint64(b[112:], digest.Bytes(0, content))
		le.PutUint64(b[120:], digest.Finish(digest.Bytes(frameMagic, b[:120])))
		return data
	}
	if _, ok := snapshotNumber(name); ok {
		tail := data[len(data)-snapshotTailBytes:]
		if table := le.Uint64(tail[32:]); table < uint64(len(data)) && draw(2) == 0 {
			word(data[table:], 0)
		} else {
			word(tail, 24)
		}
		if table := le.Uint64(tail[32:]); table < uint64(len(data)-8) {
			le.PutUint64(data[len(data)-8:], digest.Finish(digest.Bytes(snapshotMagic, data[table:len(data)-8])))
		}
		return data
	}
	if name == foundingName {
		data[draw(len(data))] = byte(draw(256))
		return data
	}
	at := 0
	for at < len(data) { // both copies
		if _, ok := decodeMeta(data[at:]); ok {
			word(data[at:at+metaBytes-8], 24)
			le.PutUint64(data[at+metaBytes-8:], digest.Finish(digest.Bytes(metaMagic, data[at:at+metaBytes-8])))
		}
		at += vfs.SectorBytes
	}
	return data
}

// Whatever a directory holds, to look at it ends, without a panic.
func TestHostileFiles(t *testing.T) {
	w := compacted(t)
	names, _ := w.files.Names()
	refused, runs, most := 0, testsize.Pick(300, 1000), uint64(0)
	if testing.Short() {
		runs = 200
	}
	for run := range runs {
		files, seed := w.files.Clone(), digest.Word(1, uint64(run))
		draw := func(n int) int {
			seed = digest.Word(seed, uint64(n))
			return int(digest.Finish(seed) % uint64(n))
		}
		for range 1 + draw(3) {
			name := names[draw(len(names))]
			data, _ := files.Read(name)
			if len(data) > 0 {
				files.Put(name, hostile(name, data, testOptions.Life, draw))
			}
		}
		files.Restart()
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		v, err := Verify(files)
		frames := ExplainLog(files, func(*Frame) error { return nil })
		snapshots := ExplainSnapshots(files, func(*SnapshotFile) error { return nil })
		if err := errors.Join(err, frames, snapshots); err != nil {
			t.Fatal(err)
		}
		runtime.ReadMemStats(&after)
		most = max(most, after.TotalAlloc-before.TotalAlloc)
		_, err = New(files, Options{SegmentBytes: testOptions.SegmentBytes}).Open()
		if err != nil {
			refused++
		}
		if (v.Start == StartRefuses) != (err != nil) {
			t.Fatalf("run %d: %+v, but a start says %v", run, v, err)
		}
	}
	t.Logf("%d of %d are refused; with %d bytes of files, up to %d were allocated to look at them", refused, runs, w.files.Used(), most)
	if most > 32<<20 {
		t.Error("that is too much")
	}

}
