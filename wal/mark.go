package wal

// If the whole tail of the log is destroyed, only the state files show how far it went. So the log regularly marks in them
// what is durable. Sync guarantees that both files durably hold a mark at most markEvery bytes before the end of the log,
// which bounds how much acknowledged data can be lost undetected.
//
// A mark takes two fsyncs. With Options.Background it begins a little before it is due, and overlaps the following writes.
// Sync waits for it only if the guarantee would otherwise not hold. The state files see the same operations in the same
// order as without that, because every other access first waits for the mark. A mark names only frames that are already
// durable, and repeats the durable term and vote, so it is true whenever it reaches the disk.

const markEvery = 1 << 20

// pendingMark is a mark that is being written in the background.
type pendingMark struct {
	wait   func() // returns when err is set
	err    error
	offset int64 // in the current segment
}

// maybeMark is called when all frames are durable.
func (l *Log) maybeMark() error {
	if l.offset-l.marked > l.markBytes {
		if err := l.awaitMark(); err != nil {
			return err
		}
	}

	switch unmarked := l.offset - l.marked; {
	case unmarked > l.markBytes:
		return l.writeState()
	case unmarked > l.markBytes-l.markBytes/8 && l.marking == nil && !l.voted && l.options.Background != nil:
		l.beginMark()
	}
	return nil
}

// beginMark is writeState in the background.
func (l *Log) beginMark() {
	l.advanceState()
	m, data, copies := &pendingMark{offset: l.offset}, l.state.encode(nil), l.copies
	l.marking = m
	m.wait = l.options.Background(func() {
		for _, f := range copies {
			_, m.err = f.WriteAt(data, 0)
			if m.err != nil {
				return
			}
			m.err = f.Sync()
			if m.err != nil {
				return
			}
		}
	})
}

// awaitMark waits for the pending mark, if there is one. After an error, the state files must not be written again.
func (l *Log) awaitMark() error {
	m := l.marking
	if m == nil {
		return nil
	}
	l.marking = nil
	m.wait()
	if m.err == nil {
		l.marked = m.offset
	}
	return m.err
}
