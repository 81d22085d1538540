// Command kvd is the server of the replicated key-value store. See kvd --help.
package main

import (
	"fmt"
	"io"

	"github.com/seaworthy-raft/seaworthy/internal/servicekit/daemon"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/kv/bolt"
)

var program = &daemon.Program{
	Name:  "kvd",
	Short: "Run the key-value store",
	Long: `kvd is the server of a replicated key-value store with HTTP and Redis APIs. The store
stays available while a majority of its replicas is up.`,
	Flags:     addFlags,
	StateDir:  keysFile,
	StateCopy: keysFile + bolt.CompactSuffix,
	Examples:  examples,

	CheckSnapshot: checkSnapshot,
}

func main() { program.Main() }

// checkSnapshot restores the beginning of a snapshot, which has its format and its cluster version. All of it may not
// fit in memory.
func checkSnapshot(r io.Reader) error {
	beginning := &io.LimitedReader{R: r, N: 16 << 20}
	if err := kv.New(kv.DefaultLimits()).Restore(beginning); beginning.N > 0 {
		return err
	}
	return nil
}

func examples(d daemon.Dev) (first, afterKill string) {
	first = fmt.Sprintf(`  curl -X PUT -d Fram http://%[1]s/v1/kv/ship     # write
  curl http://%[2]s/v1/kv/ship                    # read, from another replica
  %[3]s --at %[1]s status            # show the leader
  redis-cli -p %[4]d incr voyages                           # or any other Redis client`, d.First, d.Second, d.Kvctl, d.RedisPort)
	return first, fmt.Sprintf("  curl -X PUT -d Gjoa http://%s/v1/kv/ship     # the cluster stays available", d.Follower)
}
