package wal

import (
	"errors"
	"testing"

	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/replica/storagetest"
)

// No leader sends the founding members along with entries, so a replica must keep them through one loss after another.
func TestFoundingMembersAreRestoredFromTheLog(t *testing.T) {
	w := newWorkload()
	if err := errors.Join(w.begin(), w.write(replica.Write{Entries: w.entries(2, 10)}), w.log.Close()); err != nil {
		t.Fatal(err)
	}

	for _, name := range []string{foundingName, segmentName(w.log.next.segment)} {
		data, err := w.files.Read(name)
		if err != nil {
			t.Fatal(err)
		}
		w.files.Put(name, make([]byte, len(data)))
		w.files.Restart()

		l := New(w.files, Options{})
		o, err := l.Open()
		if err != nil || len(o.Repairs) == 0 || !o.State.Snapshot.Configuration.Equal(&storagetest.Founding) {
			t.Fatalf("without %s, a start finds the voters %v and %v: %v", name, o.State.Snapshot.Configuration.Voters, o.Repairs, err)
		}
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

func TestFullDiskPostponesTheFoundingMembers(t *testing.T) {
	w := newWorkload()
	if err := errors.Join(w.begin(), w.log.Close(), w.files.Remove(foundingName)); err != nil {
		t.Fatal(err)
	}

	for _, room := range []int64{w.files.Used(), 0} {
		w.files.Room = room
		if err := errors.Join(w.begin(), w.log.Close()); err != nil {
			t.Fatal(err)
		}
		if _, err := w.files.Read(foundingName); (err == nil) != (room == 0) {
			t.Errorf("after a start with a capacity of %d bytes, reading the file returns %v", room, err)
		}
	}
}
