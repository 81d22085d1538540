package named

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
)

var update = flag.Bool("update", false, "rewrite the golden file")

var sampleMessages = []message{
	{Kind: kindAsk, Name: "a", Address: "a:7000", Process: 7, Founder: true},
	{Kind: kindInvite, Name: "a", Address: "a:7000 a:8000", Cluster: 0x5ea, ID: 1, Process: 7, Serves: true},
	{Kind: kindJoin, Name: "b", Address: "b:7000", Cluster: 0x5ea, ID: 2, Process: 8, Attempt: 9},
	{Kind: kindAnswer, Name: "a", Address: "a:7000", Cluster: 0x5ea, ID: 1, Process: 7, Removed: true, Granted: 4},
	{Kind: kindAnswer, Name: "a", Address: "a:7000", Process: 7, Error: "why", Refused: true, NameTaken: true},
	{Kind: kindAnswer, Name: "a", Address: "a:7000", Process: 7, Founder: true, Imports: true},
}

var sampleFounding = &founding{Voters: []initialVoter{{11, "a:7000 name=a"}, {13, "b:7000 name=b b:8000"}}}

var foundingMessages = []message{
	{Kind: kindAnswer, Name: "b", Address: "b:7000", Process: 8, ClusterName: "staging", FoundersHash: 5, Token: 13, Migrating: true,
		FirstFounder: "a:7000"},
	{Kind: kindAnswer, Name: "a", Address: "a:7000", Process: 7, Awaits: "b c"},
	{Kind: kindAnswer, Name: "a", Address: "a:7000", Cluster: 0x5ea, ID: 1, Process: 7, Granted: 2, Founding: sampleFounding},
	{Kind: kindInvite, Name: "a", Address: "a:7000", Cluster: 0x5ea, ID: 1, Process: 7, AdmitsFounders: true, Recalls: "b"},
	{Kind: kindAnswer, Name: "a", Address: "a:7000", Cluster: 0x5ea, ID: 1, Process: 7, Error: "why", NoLeader: true},
	{Kind: kindAnswer, Name: "a", Address: "a:7000", Process: 7, Member: "b:7000"},
}

// No line of the golden file may change: nodes of earlier releases have stored and send these bytes.
func TestGoldenFormats(t *testing.T) {
	var got bytes.Buffer
	for _, m := range sampleMessages {
		fmt.Fprintf(&got, "message %q\n", encode(&m))
		if back, err := decode(bytes.NewReader(encode(&m))); err != nil || *back != m {
			t.Errorf("%+v decodes as %+v, %v", m, back, err)
		}
	}

	for _, address := range []string{"a:7000", "a:7000 a:8000 name=x"} {
		stored := memberAddress("node-1", address)
		fmt.Fprintf(&got, "address %q\n", stored)
		if name, back := splitMember(core.Member{Address: stored}); name != "node-1" || back != address {
			t.Errorf("%q splits into %q and %q", stored, name, back)
		}
	}

	dir, r := t.TempDir(), record{Format: 1, Name: "a", Cluster: 1<<63 | 0x5ea, ID: 12, Voted: true}
	check(t, r.save(dir))
	check(t, os.MkdirAll(filepath.Join(r.path(dir, raftName), "log"), 0o700))
	fmt.Fprintf(&got, "%s %q\ndirectories %s/%s %[3]s/%[5]s\n", recordName, must(os.ReadFile(filepath.Join(dir, recordName))), r.dir(), raftName, stateName)
	if back, err := loadRecord(dir, "a"); err != nil || back != r {
		t.Errorf("%+v loads as %+v, %v", r, back, err)
	}

	for _, m := range foundingMessages {
		fmt.Fprintf(&got, "message %q\n", encode(&m))
		if back, err := decode(bytes.NewReader(encode(&m))); err != nil || !reflect.DeepEqual(*back, m) {
			t.Errorf("%+v decodes as %+v, %v", m, back, err)
		}
	}
	initial := r
	initial.ClusterName = "staging"
	initial.Founding = sampleFounding
	for _, r := range []record{{Format: 1, Name: "a", Token: 11}, initial} {
		check(t, r.save(dir))
		fmt.Fprintf(&got, "%s %q\n", recordName, must(os.ReadFile(filepath.Join(dir, recordName))))
		if back, err := loadRecord(dir, "a"); err != nil || !reflect.DeepEqual(back, r) {
			t.Errorf("%+v loads as %+v, %v", r, back, err)
		}
	}
	fmt.Fprintf(&got, "file %s/%s\n", r.dir(), secondName)
	fmt.Fprintf(&got, "founders %d\n", (&Config[*register]{Name: "a", Founders: []string{"a", "b"}}).foundersHash())

	const golden = "testdata/formats.golden"
	if *update {
		check(t, os.WriteFile(golden, got.Bytes(), 0o666))
	}
	if want := bytes.ReplaceAll(must(os.ReadFile(golden)), []byte("\r"), nil); !bytes.Equal(got.Bytes(), want) {
		t.Errorf("got\n%swant\n%s", &got, want)
	}
}

func TestDamagedMessagesAreRefused(t *testing.T) {
	whole := encode(&sampleMessages[3])
	for i := range whole {
		flipped := bytes.Clone(whole)
		flipped[i] ^= 1
		for _, damaged := range [][]byte{flipped, whole[:i]} {
			if m, err := decode(bytes.NewReader(damaged)); err == nil {
				t.Errorf("%q decodes as %+v", damaged, m)
			}
		}
	}

	for _, m := range []message{{Name: "a", Error: string(make([]byte, messageBytesMax))}, {Name: "a b"}, {Name: "\x1b"}, {}} {
		if _, err := decode(bytes.NewReader(encode(&m))); !isRefusal(err) {
			t.Errorf("a message from %q with an error of %d bytes: %v", m.Name, len(m.Error), err)
		}
	}
}
