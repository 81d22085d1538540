package storagetest_test

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/coretest"
	"github.com/seaworthy-raft/seaworthy/replica/storagetest"
)

// bareDisk queues writes in front of a coretest.Disk. A power loss keeps some of them, and a part of the next.
type bareDisk struct {
	durable  *coretest.Disk
	unsynced []core.Ready
	mistake  string
}

func (d *bareDisk) Start() storagetest.CoreStorage { return d }

func (d *bareDisk) Checksum(data []byte) uint64 { return coretest.Checksum(data) }

func (d *bareDisk) PowerLoss(choose func(n int) int) {
	kept := choose(len(d.unsynced) + 1)
	if kept < len(d.unsynced) {
		part := &d.unsynced[kept]
		part.Entries = part.Entries[:choose(len(part.Entries)+1)]
		kept += choose(2)
	}
	d.unsynced = d.unsynced[:kept]
}

func (d *bareDisk) Open() (core.Boot, core.State, error) {
	d.flush()
	boot, state := d.durable.Start()
	return boot, state, nil
}

func (d *bareDisk) Write(out *core.Ready) (snapshotFailed bool, err error) {
	if out.ChunkSet {
		reports := d.durable.Write(out)
		return len(reports) > 0 && reports[0].Kind == core.InputSnapshotFailed && d.mistake != "no checksum", nil
	}

	own := *out
	own.Entries = slices.Clone(out.Entries)
	own.Released = slices.Clone(out.Released)
	if d.mistake == "no vote" {
		own.HardState.Vote = 0
	}
	d.unsynced = append(d.unsynced, own)
	return false, nil
}

func (d *bareDisk) SaveSnapshot(s *core.Snapshot, data []byte) error {
	d.durable.Save(*s, data)
	return nil
}

func (d *bareDisk) Sync() error {
	if d.mistake != "no sync" {
		d.flush()
	}
	return nil
}

func (d *bareDisk) flush() {
	for i := range d.unsynced {
		d.durable.Write(&d.unsynced[i])
	}
	d.unsynced = nil
}

func (d *bareDisk) ReadSnapshot(s *core.Snapshot, offset, length uint64) ([]byte, error) {
	if d.mistake == "no offset" {
		offset = 0
	}
	return d.durable.Snapshot(s)[offset:][:length], nil
}

const mistakeVariable = "STORAGETEST_MISTAKE"

func TestRunCore(t *testing.T) {
	storagetest.RunCore(t, func(testing.TB) storagetest.CoreDisk {
		return &bareDisk{durable: coretest.NewDisk(storagetest.Founding), mistake: os.Getenv(mistakeVariable)}
	})
}

func TestRunCoreFindsMistakes(t *testing.T) {
	for mistake, want := range map[string]string{
		"no vote":     "the writes since the previous start were:\n",
		"no sync":     "the disk is in a state that is not allowed",
		"no checksum": "a snapshot with a wrong byte was accepted",
		"no offset":   "snapshot 3@",
	} {
		test := exec.Command(os.Args[0], "-test.run=^TestRunCore$")
		test.Env = append(os.Environ(), mistakeVariable+"="+mistake)
		output, err := test.CombinedOutput()
		if err == nil || !strings.Contains(string(output), want) {
			t.Errorf("%s: error %v, and the output lacks %q:\n%s", mistake, err, want, output)
		}
	}
}
