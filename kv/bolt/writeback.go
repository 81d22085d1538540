package bolt

import (
	"os"
	"time"
)

// bbolt writes all pages of a transaction to the page cache, and then syncs the file. The disk would get them all at once, and
// the syncs of the log would queue behind them. So the pages of a large transaction go to the disk while bbolt writes them.

const (
	// writeBackPeriod is about the time in which bbolt writes half a megabyte.
	writeBackPeriod = 2 * time.Millisecond
	// writeBackBytesMin is the size below which a transaction delays the log no more than another sync does.
	writeBackBytesMin = 1 << 20
)

// writeBackDuring calls commit, and meanwhile keeps sending the changed pages of file to the disk. That makes nothing
// durable. It is harmless if commit fails, because the kernel may write those pages at any time.
func writeBackDuring(file *os.File, commit func() error) error {
	committed := make(chan struct{})
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		ticks := time.NewTicker(writeBackPeriod)
		defer ticks.Stop()
		for {
			select {
			case <-committed:
				return
			case <-ticks.C:
				beginWriteBack(file)
			}
		}
	}()

	defer func() { // bbolt panics on a corrupt file
		close(committed)
		<-stopped
	}()
	return commit()
}
