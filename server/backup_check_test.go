package server

import (
	"bytes"
	"testing"

	"github.com/seaworthy-raft/seaworthy/kv"
)

func TestCheckBackup(t *testing.T) {
	t.Parallel()
	l := newCluster(t, 1).heldLeader()
	do(t, l, kv.Command{Op: kv.OpPut, Key: []byte("ship"), Value: []byte("Fram")})
	var written bytes.Buffer
	index, err := l.Backup(t.Context(), &written)
	if err != nil {
		t.Fatal(err)
	}
	backup := written.Bytes()
	_, state, _ := bytes.Cut(backup, []byte("\n"))
	info, err := CheckBackup(bytes.NewReader(backup))
	if err != nil || info.Last.Index != index || info.Cluster != l.Cluster() || info.Bytes != uint64(len(state)) {
		t.Fatalf("%+v, %v; want index %d and %d bytes", info, err, index, len(state))
	}
	if _, err := CheckBackup(bytes.NewReader(append(bytes.Clone(backup), 0))); err == nil {
		t.Error("a backup with an extra byte passes")
	}
	for at := range backup {
		if _, err := CheckBackup(bytes.NewReader(backup[:at])); err == nil {
			t.Errorf("the first %d bytes pass", at)
		}
		damaged := bytes.Clone(backup)
		damaged[at] ^= 1
		if _, err := CheckBackup(bytes.NewReader(damaged)); err == nil {
			t.Errorf("a backup with a flipped bit in byte %d passes", at)
		}
	}
}
