package serversim

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/host/recording"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/hardware"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/server"
)

// The server writes recordings and retained snapshots with package os, so those are real files, which meet no faults.

// segmentBytesMin is the least that a server.Config accepts.
const segmentBytesMin = 64 << 10

// setOptions adds the plan's options to the configuration of a process.
func (p *Process) setOptions() {
	o, c := &p.world.Plan.Options, &p.Config
	c.SnapshotInterval, c.LogMemoryPercent, c.RetainSnapshots = o.SnapshotInterval, o.LogMemoryPercent, o.RetainSnapshots
	if o.SnapshotDir {
		c.SnapshotDir = filepath.Join(c.Dir, hardware.SnapshotsName)
	}
	if o.OwnStorage {
		c.Storage = p.openStorage
	}
	if size := p.System.SegmentBytes(); size >= segmentBytesMin && !o.OwnStorage { // smaller ones need the disk's default
		c.SegmentBytes = size
	}
	if o.NoLeases {
		c.LeaseDriftPPM = 0
	} else if o.ExcessDrift { // replicas find too much drift; in whole ticks, a lease is as short as before
		c.LeaseDriftPPM = ClockDriftPPM / 2
	}
	if o.Record {
		c.Record = filepath.Join(p.world.scratchDir(), "recordings-"+p.String())
	}
}

// Drifts reports whether the replica knows of a clock that drifts too much for leases.
func (p *Process) Drifts() bool {
	if p.Config.LeaseDriftPPM != ClockDriftPPM/2 {
		return false
	}
	st, _ := p.Peek()
	return slices.ContainsFunc(st.Links, func(k server.LinkStatus) bool { return k.ClockPPM > ClockDriftPPM/2 })
}

// checkRecording replays the latest recording of a replica that has been closed.
func (p *Process) checkRecording() {
	if p.Config.Record == "" || p.Server == nil {
		return
	}
	files, err := os.ReadDir(p.Config.Record)
	if err == nil && (len(files) == 0 || len(files) > 3) {
		err = fmt.Errorf("there are %d recordings", len(files))
	}
	var content []byte
	if err == nil {
		content, err = os.ReadFile(filepath.Join(p.Config.Record, files[len(files)-1].Name()))
	}
	var result recording.Result
	if err == nil {
		result, err = recording.Replay(bytes.NewReader(content), nil)
	}
	if err != nil || result.Cut || result.Checks == 0 || result.Checked != result.Inputs {
		p.world.Fail(plan.Determinism, fmt.Sprintf("the recording of %v cannot be replayed to its end: %v; %+v", p, err, result))
	}
}

// keepsSnapshots returns nil if every member has taken and retained the snapshots that the plan's options call for.
func (c *Cluster) keepsSnapshots(ctx context.Context) error {
	o := &c.world.Plan.Options
	for _, p := range c.Processes() {
		st, err := p.Server.Status(ctx)
		changed := core.Index(p.changed.Load())
		if err == nil && o.SnapshotInterval > 0 && o.SnapshotInterval < recoveryBound/2 && st.Snapshot.Index+1 < changed {
			err = fmt.Errorf("it has applied entry %d, and its snapshot ends at entry %d", changed, st.Snapshot.Index)
		}
		if err == nil && o.SnapshotDir {
			err = p.keepsSnapshotsApart(ctx)
		}
		if err == nil && o.RetainSnapshots > 0 {
			err = p.retainsSnapshot(ctx)
		}
		if err != nil {
			return fmt.Errorf("%v: %w", p, err)
		}
	}
	return nil
}

// keepsSnapshotsApart takes a snapshot, and returns nil once the log's directory has none.
func (p *Process) keepsSnapshotsApart(ctx context.Context) error {
	_, err := p.Server.Snapshot(ctx)
	names, _ := p.disk.Logs()["/log"].Names()
	if slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(name, "snapshot-") }) {
		return fmt.Errorf("its log has the files %v (%v)", names, err)
	}
	return err
}

// tuneSnapshots changes a running replica's snapshot settings for a while. A snapshot must follow without any request.
func (r *Replica) tuneSnapshots() {
	w := r.world
	usual := r.Server.Tuning()
	eager := usual
	eager.SnapshotInterval, eager.SnapshotBytes = 300*time.Millisecond, 16<<10
	if err := r.Server.Tune(eager); err != nil {
		w.Fail(plan.Refusals, fmt.Sprintf("%v has refused %+v: %v", r, eager, err))
	}
	defer r.Server.Tune(usual) // it has been in effect, so it is valid
	applied := core.Index(r.changed.Load())
	w.Await(fmt.Sprint("a snapshot after a reload at ", r), func(ctx context.Context) error {
		if !r.Alive() || r.Server.Err() != nil {
			return nil
		}
		st, err := r.Server.Status(ctx)
		if err == nil && st.Snapshot.Index+1 < applied {
			err = fmt.Errorf("it had applied entry %d, and its snapshot ends at entry %d", applied, st.Snapshot.Index)
		}
		return err
	})
}

// retainsSnapshot takes a snapshot, and returns nil once that is the last of the right number of intact backup files.
func (p *Process) retainsSnapshot(ctx context.Context) error {
	index, err := p.Server.Snapshot(ctx)
	if err != nil {
		return err
	}
	Sleep(ctx, RestartDelay)
	dir := filepath.Join(cmp.Or(p.Config.SnapshotDir, p.Config.Dir), "backups")
	files, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	var last core.Index
	var total int64
	for _, f := range files {
		content, err := os.ReadFile(filepath.Join(dir, f.Name()))
		if err != nil {
			return err
		}
		info, err := server.CheckBackup(bytes.NewReader(content))
		last, total = info.Last.Index, total+int64(len(content))
		if err != nil || !strings.Contains(f.Name(), fmt.Sprint(last, ".")) {
			return fmt.Errorf("%s holds a backup up to entry %d: %v", f.Name(), last, err)
		}
	}
	if last < index || len(files) > p.Config.RetainSnapshots {
		return fmt.Errorf("it retains %d snapshots up to entry %d, and has taken one up to entry %d", len(files), last, index)
	}
	if usage, err := p.Server.DiskUsage(); err != nil || usage.UsedBytes != total || usage.FreeBytes == 0 {
		return fmt.Errorf("its real files have %d bytes, and it reports %+v: %v", total, usage, err)
	}
	return nil
}
