package dirimage

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// samplesMax bounds the images that During holds in memory.
const samplesMax = 32

// During calls f, and returns images of dir from the middle of that call, or else one from its end. It sees only
// states that last for two scans, as those do in which f waits for an fsync.
func During(dir string, f func()) ([]Image, error) {
	before, err := Take(dir)
	if err != nil {
		return nil, err
	}

	images := []Image{before}
	var returned atomic.Bool
	var sampler sync.WaitGroup
	if runtime.GOOS != "windows" { // There, f could not rename a file that a scan has open.
		started := make(chan struct{})
		sampler.Go(func() {
			s := newScanner(dir)
			close(started)
			for !returned.Load() && len(images) < samplesMax {
				if s.scan() && !s.image.equal(images[len(images)-1]) {
					images = append(images, s.image)
				}
				runtime.Gosched()
			}
		})
		<-started
	}
	f()
	returned.Store(true)
	sampler.Wait()

	after, err := Take(dir)
	if err != nil {
		return nil, err
	}
	images = slices.DeleteFunc(images[1:], after.equal)
	if len(images) == 0 {
		return []Image{after}, nil
	}
	return images, nil
}

func (m Image) equal(other Image) bool { return slices.EqualFunc(m, other, sameContent) }

// Torn calls f, and returns an image of dir. If f has done nothing but append to one file, the image has only that
// percentage of the new bytes. Otherwise the order of the writes is unknown, and the image is from the end of the call.
func Torn(dir string, percent int, f func()) (Image, error) {
	backdate(dir)
	before, err := Take(dir)
	if err != nil {
		return nil, err
	}
	f()
	after, err := Take(dir)
	if err != nil || len(after) != len(before) {
		return after, err
	}

	var changed []int
	for i := range after {
		if !untouched(before[i], after[i]) {
			changed = append(changed, i)
		}
	}
	if len(changed) != 1 {
		return after, nil
	}

	was, is := before[changed[0]], after[changed[0]]
	if is.size > was.size && sameContent(is.truncated(was.size), was) {
		after[changed[0]] = is.truncated(was.size + (is.size-was.size)*int64(percent)/100)
	}
	return after, nil
}

// backdate makes the next change to each file or directory show in its modification time, however coarse that is. A
// rename, or a journal that has come and gone, leaves no other trace.
func backdate(dir string) {
	const resolutionMax = 2 * time.Second
	_ = filepath.Walk(dir, func(name string, info os.FileInfo, err error) error {
		if err == nil && info.Mode()&os.ModeSymlink == 0 { // Background work may have removed the file.
			_ = os.Chtimes(name, time.Time{}, info.ModTime().Add(-resolutionMax))
		}
		return nil
	})
}

func (e *entry) truncated(size int64) entry {
	short := *e
	short.size = size
	short.blocks = map[int64]string{}
	for offset, block := range e.blocks {
		kept := strings.TrimRight(block[:min(int64(len(block)), max(0, size-offset))], "\x00")
		if kept != "" {
			short.blocks[offset] = kept
		}
	}
	return short
}

// Differences describes each file in which the image differs from a later one.
func (m Image) Differences(later Image) (lines []string) {
	own := map[string]entry{}
	for _, e := range m {
		own[e.path] = e
	}
	for _, final := range later {
		e, ok := own[final.path]
		delete(own, final.path)
		switch {
		case !ok:
			lines = append(lines, final.path+" is missing")
		case e.size != final.size:
			lines = append(lines, fmt.Sprintf("%s has %d bytes instead of %d", e.path, e.size, final.size))
		case !sameContent(e, final):
			lines = append(lines, e.path+" has older content")
		}
	}
	for _, e := range m {
		if _, ok := own[e.path]; ok {
			lines = append(lines, e.path+" still exists")
		}
	}
	return lines
}
