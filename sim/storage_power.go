package sim

import "github.com/seaworthy-raft/seaworthy/vfs"

// One call to the log may touch several files: it fills a segment, begins the next, renames it and updates the state.
// Faults strike between events, so they would never see the states in between. A fuse lets the power fail there. The
// call runs to its end, but the power loss is applied to a copy of the files from the chosen moment, and no sync
// completes in the meantime.

// A pendingPowerLoss waits for file operations.
type pendingPowerLoss struct {
	// fuse is the number of file operations until the power fails; consecutive writes to one file count once. Zero
	// means that no power loss waits.
	fuse      int
	lastFiles *vfs.Mem // the files at the moment when the power failed, or nil
}

// burn runs a call to the log, and counts its file operations if a power loss waits for them.
func (t *shadowedStorage) burn(call func() error) error {
	if t.fuse == 0 || t.log == nil {
		return call()
	}
	files := t.log.Files
	last := "" // the moment between two calls is reached by other faults
	files.Fault = func(o vfs.Op) vfs.Fault {
		name := o.Name + "/"
		if o.Kind == vfs.OpRead || t.fuse == 0 || (name == last && o.Kind == vfs.OpWrite) {
			return vfs.FaultNone
		}
		if last != "" {
			t.fuse--
			if t.fuse == 0 {
				t.lastFiles = files.Clone()
				t.lastFiles.Fault, t.h.w.ambushDue = nil, true
			}
		}
		last = name
		return vfs.FaultNone
	}
	defer func() { files.Fault = nil }()
	return call()
}
