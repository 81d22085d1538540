package multiraft

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/addrs"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/catalog"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/records"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/trash"
)

// copyGroup copies a data directory on a stopped node's disk.
func (n *node) copyGroup(from, to string) {
	files, logs := n.disk.Files(), n.disk.Logs()
	files["/groups/"+to+"/replica.json"] = files["/groups/"+from+"/replica.json"]
	logs["/groups/"+to+"/log"] = logs["/groups/"+from+"/log"].Clone()
	n.disk.SetFiles(files)
	n.disk.SetLogs(logs)
}

// putFile writes a file on a stopped node's disk.
func (n *node) putFile(path string, content []byte) {
	files := n.disk.Files()
	files[path] = content
	n.disk.SetFiles(files)
}

func TestCopiedDirectoryIsRefused(t *testing.T) {
	for _, withRecord := range []bool{false, true} {
		simulate(t, 1, func(w *world) {
			n := w.nodes[0]
			name := w.create(1, 0)[0]
			n.stop()
			n.copyGroup(name, "copy")
			if withRecord {
				n.putFile("/groups/copy.json", n.disk.Files()["/groups/"+name+".json"])
			}

			n.start()
			w.reports(n, "copy", problemRefused)
			w.refused(n.Resume(w.ctx(), "copy"), server.ErrDirectory)
			w.refused(n.Create(w.ctx(), "copy", n.address), ErrInvalid)
			w.refused(n.Remove(w.ctx(), "copy"), ErrNoReplica)
			w.counts(n, name, 1)

			w.must(n.process.RemoveAll(n.dataDir("copy")))
			w.reports(n, "copy", "")
		})
	}
}

func TestCopyIsRefusedWhileItsOriginalIsUnreadable(t *testing.T) {
	simulate(t, 1, func(w *world) {
		n := w.nodes[0]
		name := w.create(1, 0)[0]
		n.stop()
		n.copyGroup(name, "copy")
		n.putFile("/groups/"+name+".json", []byte("{"))
		n.putFile("/groups/"+name+"/replica.json", []byte("{"))

		n.start()
		w.mentions(n.Resume(w.ctx(), "copy"), "cannot tell whether")
		w.reports(n, "copy", problemRefused)
	})
}

func TestOriginalRunsWhileTheRecordOfItsCopyIsUnreadable(t *testing.T) {
	simulate(t, 1, func(w *world) {
		n := w.nodes[0]
		name := w.create(1, 0)[0]
		n.crash() // the log then needs the journal
		n.copyGroup(name, "copy")
		n.putFile("/groups/copy.json", []byte("{"))

		n.start()
		w.counts(n, name, 1)
	})
}

func TestCopyFromAnEarlierReleaseLosesNoWrites(t *testing.T) {
	simulate(t, 1, func(w *world) {
		n := w.nodes[0]
		name := w.create(2, 0)[0]
		adopted := fmt.Appendf(nil, `{"format":1,"state":"running","cluster":%d,"id":1,"adopted":true}`, n.table.group(name).Cluster)
		n.stop()
		n.copyGroup(name, "copy")
		n.putFile("/groups/copy.json", adopted)

		n.start()
		for range 3 {
			w.add(n, name)
			w.add(n, "copy")
		}
		n.crash()
		n.start()
		w.counts(n, name, 4)
		w.counts(n, "copy", 4)
	})
}

func TestCopiedHostIsRefused(t *testing.T) {
	simulate(t, 4, func(w *world) {
		original, clone := w.nodes[2], w.nodes[3]
		name := w.create(1, 0, 1, 2)[0]
		w.counts(original, name, 1)
		clone.stop()
		original.image(clone)()
		_, err := Start(clone.boot())
		w.refused(err, server.ErrDirectory)

		sameAddress := clone.boot()
		sameAddress.Address = original.address
		_, err = Start(sameAddress)
		w.refused(err, server.ErrDirectory)
		w.counts(original, name, 1)

		// While the original is down, the copy is a host that has moved.
		original.stop()
		clone.start()
		w.counts(clone, name, 1)
		_, err = Start(original.boot())
		w.refused(err, server.ErrDirectory)
		original.unmount()
		w.counts(clone, name, 1)
	})
}

// A copy that has started unnoticed may dial its peers only while the original is silent, whatever it has found before.
func TestCopiedHostLooksForItsOriginalBeforeEachDial(t *testing.T) {
	simulate(t, 4, func(w *world) {
		peer, original, clone := w.nodes[0], w.nodes[2], w.nodes[3]
		name := w.create(1, 0, 1, 2)[0]
		w.counts(original, name, 1)
		clone.stop()
		original.image(clone)()

		// The copy's replica would take over at the first silence. It stays down, and the test asks in its place.
		w.configure = func(*node, string, *server.Config) error { return errors.New("wrong setting") }
		heal := w.isolate(clone)
		clone.start()
		heal()
		time.Sleep(5 * time.Second)
		replica := original.table.group(name).run
		mayDial := func() error { return clone.copies.checkMoved(w.ctx(), replica, addrs.Peer(peer.address)) }

		for range 2 {
			w.mentions(mayDial(), "is a copy")
			heal = w.isolate(original)
			w.must(mayDial())
			heal()
		}
	})
}

func TestRemovedReplicaCanBeBroughtBack(t *testing.T) {
	simulate(t, 1, func(w *world) {
		n := w.nodes[0]
		name := w.create(1, 0)[0]
		w.must(n.Remove(w.ctx(), name))
		w.must(n.process.Rename(n.eraser.trash.Path(n.eraser.listTrash()[0]), n.dataDir(name)))
		n.stop()

		n.start()
		w.reports(n, name, problemRefused)
		w.must(n.process.Rename(n.dataDir(name), n.dataDir("again")))
		w.must(n.Resume(w.ctx(), "again"))
		w.counts(n, "again", 1)
	})
}

func TestOnlyFencedReplicasOutliveADay(t *testing.T) {
	simulate(t, 1, func(w *world) {
		n := w.nodes[0]
		names := w.create(2, 0)
		w.must(n.Remove(w.ctx(), names[0]))
		n.catalog.Note(names[1], catalog.Incarnation{Cluster: 1}, catalog.Incarnation{Cluster: n.table.group(names[1]).Cluster, Fate: catalog.Ending})
		w.reports(n, names[1], problemFenced)

		for _, want := range []int{2, 1} {
			n.stop()
			time.Sleep(trash.AgeMax - time.Hour)
			n.start()
			time.Sleep(time.Minute)
			if items := n.eraser.listTrash(); len(items) != want || n.problem(names[1]) != problemFenced {
				w.Fatalf("%v are set aside, want %d, and the problem is %q", items, want, n.problem(names[1]))
			}
		}
	})
}

func TestTombstonesAreBounded(t *testing.T) {
	simulate(t, 1, func(w *world) {
		n := w.nodes[0]
		for i := range 2 * tombstonesMax {
			w.must(n.Host.dir.Write(fmt.Sprint("g", i), records.Record{State: records.Removed, Cluster: 1, ID: 1}))
		}
		for range 2 {
			n.stop()
			n.start()
			time.Sleep(time.Minute)
		}

		if got := len(n.table.all()); got != tombstonesMax || n.table.group("g99").State != "" {
			w.Errorf("%d records remain", got)
		}
		w.refused(n.Create(w.ctx(), "g99", n.address), ErrRemoved)
	})
}

func TestDamagedFilesStopOneGroup(t *testing.T) {
	simulate(t, 3, func(w *world) {
		n := w.nodes[0]
		names := w.create(4, 0, 1, 2)
		damaged, slow, removed, healthy := names[0], names[1], names[2], names[3]
		w.must(n.Remove(w.ctx(), removed))
		n.stop()
		for _, path := range []string{"/groups/" + damaged + ".json", "/groups/notes", "/catalog.json"} {
			n.putFile(path, []byte("{"))
		}
		proceed := make(chan struct{})
		w.configure = func(_ *node, group string, _ *server.Config) error {
			if group == slow {
				<-proceed
			}
			return nil
		}

		n.start()
		close(proceed)
		w.counts(n, healthy, 1)
		w.counts(n, slow, 1)
		w.refused(n.Create(w.ctx(), removed, w.addresses(0, 1, 2)...), ErrRemoved)
		w.must(n.Create(w.ctx(), damaged, w.addresses(0, 1, 2)...))
		w.reports(n, damaged, problemFailed)
		w.must(n.Drain(w.ctx(), n.address, n.address))
		w.counts(n, damaged, 1)
	})
}

// TestRealDirectory covers what a simulated disk does not have: files in the place of directories, and changed mounts.
func TestRealDirectory(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "host")
	simulate(t, 1, func(w *world) {
		n := w.nodes[0]
		n.stop()
		w.must(os.MkdirAll(filepath.Join(dir, groupsName), 0o700))
		w.must(os.WriteFile(filepath.Join(dir, groupsName, "notes"), nil, 0o600))
		w.configure = func(_ *node, _ string, c *server.Config) error {
			c.RetainSnapshots = 1
			c.SnapshotDir = dir + "-snapshots"
			return nil
		}
		c := n.boot()
		c.Dir = dir
		var err error
		n.Host, err = Start(c)
		w.must(err)

		name := w.create(1, 0)[0]
		w.backup(n, name)
		time.Sleep(time.Second)
		retained, err := filepath.Glob(dir + "-snapshots/backups/*.backup")
		w.must(err)
		w.must(n.Remove(w.ctx(), name))
		backup, err := os.ReadFile(retained[0])
		w.must(err)
		w.must(n.Restore(w.ctx(), name, bytes.NewReader(backup), n.address))
		w.must(n.Replace(w.ctx(), name, bytes.NewReader(backup), n.address))
		w.counts(n, name, 1)

		if os.Rename(dir, dir+"-moved") == nil { // Windows refuses
			w.must(os.MkdirAll(filepath.Join(dir, groupsName), 0o700))
			w.mentions(n.Remove(w.within(time.Second), name), "no longer the directory")
			w.must(errors.Join(os.RemoveAll(dir), os.Rename(dir+"-moved", dir)))
		}
	})
}

func TestCopyIsRefusedWhileItsOriginalCannotBeRead(t *testing.T) {
	simulate(t, 1, func(w *world) {
		n := w.nodes[0]
		name := w.create(1, 0)[0]
		n.stop()
		n.copyGroup(name, "copy")
		n.putFile("/groups/"+name+"/replica.json", []byte("{"))

		n.start()
		w.reports(n, "copy", problemRefused)
	})
}

func TestCopyFromAnotherHostIsRefused(t *testing.T) {
	simulate(t, 4, func(w *world) {
		original, other := w.nodes[2], w.nodes[3]
		name := w.create(1, 0, 1, 2)[0]
		w.counts(original, name, 1)
		w.introduce()
		original.stop()
		other.stop()

		dir := "/groups/" + name
		other.putFile(dir+"/replica.json", original.disk.Files()[dir+"/replica.json"])
		logs := other.disk.Logs()
		logs[dir+"/log"] = original.disk.Logs()[dir+"/log"].Clone()
		other.disk.SetLogs(logs)

		original.start()
		other.start()
		w.reports(other, name, problemFailed)
		w.refused(other.Resume(w.ctx(), name), server.ErrDirectory)
		w.counts(original, name, 1)

		// The error's advice works.
		w.must(errors.Join(other.process.RemoveAll(other.dataDir(name)), other.process.RemoveAll(other.recordFile(name))))
		w.refused(other.Resume(w.ctx(), name), ErrNoReplica)
		w.must(other.Move(w.ctx(), name, original.address, other.address))
		w.counts(other, name, 1)
	})
}

func TestTombstoneStaysUntilItsRemovalIsConfirmed(t *testing.T) {
	for _, restored := range []bool{false, true} {
		t.Run(fmt.Sprint("restored=", restored), func(t *testing.T) {
			simulate(t, 2, func(w *world) {
				a, b := w.nodes[0], w.nodes[1]
				name := w.create(1, 0, 1)[0]
				backup, id := w.backup(a, name), w.replica(a, name).Cluster()
				for i := range tombstonesMax { // their names come first
					w.must(a.Host.dir.Write(fmt.Sprint("a", i), records.Record{State: records.Removed, Cluster: 1, ID: 1}))
				}
				a.stop()
				a.start()
				w.counts(a, name, 1)

				b.stop()
				w.refused(a.RemoveGroup(w.within(5*time.Second), name, id), ErrUnconfirmed)
				if restored { // the witness is now the predecessor in another tombstone
					w.must(a.Restore(w.ctx(), name, bytes.NewReader(backup), a.address))
					w.must(a.Remove(w.ctx(), name))
				}
				time.Sleep(2 * sweepRounds * roundInterval)
				b.start()
				w.must(a.RemoveGroup(w.ctx(), name, id))

				time.Sleep(2 * sweepRounds * roundInterval)
				if got := len(a.table.all()); got != tombstonesMax && !restored {
					w.Errorf("%d records remain", got)
				}
			})
		})
	}
}
