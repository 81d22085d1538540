package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Flags override the environment, which overrides the file. Unknown and invalid settings are errors.
func TestSettings(t *testing.T) {
	file := filepath.Join(t.TempDir(), "kvd.toml")
	if err := os.WriteFile(file, []byte("id = 1\ndir = \"data\"\ncluster = \"file\"\nmember = [\"1=a:1,a:2\", \"2=b:1,b:2\"]\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	wrong := filepath.Join(t.TempDir(), "kvd.toml")
	if err := os.WriteFile(wrong, []byte("idd = 1\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	secret := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(secret, []byte("secret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	other := t.TempDir()
	if err := os.WriteFile(filepath.Join(other, "replica.json"), []byte(`{"format":1,"id":1}`), 0o600); err != nil {
		t.Fatal(err)
	}
	const lonely = " --dir data --member 1=127.0.0.1:1,127.0.0.1:2"
	founders := func(n int) (flags string) {
		for id := 1; id <= n; id++ {
			flags += fmt.Sprintf(" --member %d=127.0.0.1:%d,127.0.0.1:%d", id, id, 100+id)
		}
		return flags
	}
	const joiner = "start --print-config --id 1 --join 10.0.0.1:2" + lonely
	for _, c := range []struct {
		args, environment, says string
		code                    int
	}{
		{"start --config " + file + " --print-config --id 3", "harbour", "cluster = \"harbour\"\ncompare-interval = \"1s\"\ndir = \"data\"\nelection-ticks = 30\nengine = \"btree\"\nforbid-founding = false\nheartbeat-ticks = 5\nid = 3\n", exitUsage},
		{"start --config " + file + " --print-config --id 1 --insecure-open-to-everybody", "", "member = [\"1=a:1,a:2\", \"2=b:1,b:2\"]\n", 0},
		{"start --config " + wrong, "", `there is no setting "idd"`, exitUsage},
		{"start --config nowhere.toml", "", "nowhere.toml", exitUsage},
		{"start", "", "--id is missing", exitUsage},
		{"start --id 1", "", "--dir is missing", exitUsage},
		{"start --id 1 --dir data --engine leveldb", "", "--engine leveldb: want bbolt or btree", exitUsage},
		{"start --id 1 --dir data", "", "--listen-peers is missing", exitUsage},
		{"start --id 1 --dir data --member 1=here", "", "want ID=HOST:PORT,HOST:PORT", exitUsage},
		{"start --id 1 --dir data --member 1=10.0.0.1:1,10.0.0.1:2", "", "others can reach 10.0.0.1:1", exitUsage},
		{"start --id 1 --listen-redis 10.0.0.1:6379" + lonely, "", "--listen-redis: others can reach 10.0.0.1:6379", exitUsage},
		{"start --id 1 --tls-cert x" + lonely, "", "--tls-cert, --tls-key and --tls-ca must be given together", exitUsage},
		{"start --id 1 --token-file nowhere" + lonely, "", "nowhere", exitUsage},
		{joiner + " --token-file " + secret, "", "10.0.0.1:2 in clear text; give --tls-cert", exitUsage},
		{joiner + " --admin-token-file " + secret, "", "10.0.0.1:2 in clear text", exitUsage},
		{joiner + " --token-file " + secret + " --insecure-open-to-everybody", "", "", 0},
		{joiner, "", "", 0},
		{"start --print-config --id 1 --dir data" + founders(32), "", "", 0},
		{"start --print-config --id 1 --dir data" + founders(33), "", "at most 32 voters", exitUsage},
		{"start --print-config --id 1 --dir " + other + founders(33), "", "", 0}, // a restart, with learners
		{"start --id 1 --dir data --member 1=\x1b[32m", "", "--member 1=\ufffd[32m: want", exitUsage},
		{"start --id 2" + lonely, "", "--listen-peers is missing: this replica is not listed in --member", exitUsage},
		{"start --id 1 --dir data --member 1=0.0.0.0:1,127.0.0.1:2", "", "a wildcard belongs in --listen-peers", exitUsage},
		{"start --id 1 --member 2=localhost:1,127.0.0.1:3" + lonely, "", "is in use twice", exitUsage},
		{"restore backup --dir data --cluster new --member 1=127.0.0.1:1,[::]:2", "", "is a wildcard", exitUsage},
		{"start --id 1 --batch-bytes 1GiB" + lonely, "", "--batch-bytes 1GiB: want 1 byte to 255MiB", exitUsage},
		{"start here", "", "unknown command", exitUsage},
		{"start --id 2 --dir " + other + " --member 2=127.0.0.1:0,127.0.0.1:0", "", "belongs to replica 1, not 2", exitRefused},
		{"start --id 1 --forbid-founding --member 1=127.0.0.1:0,127.0.0.1:0 --dir " + t.TempDir(), "", "founding a cluster is forbidden", exitRefused},
		{"recover --accept-lost-writes --voters 2 --dir " + other, "", "replica 1, which must be among the voters", exitFailed},
		{"--version", "", "kvd version ", 0},
		{"nonsense", "", "unknown command", exitUsage},
		{"dev --port 70000", "", "--port 70000", exitUsage},
	} {
		t.Run(c.args, func(t *testing.T) {
			if c.environment != "" {
				t.Setenv("KVD_CLUSTER", c.environment)
			}
			var out strings.Builder
			if code := run(t.Context(), strings.Fields(c.args), &out, &out); code != c.code || !strings.Contains(out.String(), c.says) {
				t.Errorf("exit code %d, want %d; it says %q, want %q", code, c.code, out.String(), c.says)
			}
		})
	}
}
