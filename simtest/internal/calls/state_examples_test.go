package calls

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// The module of the examples tests the whole refusal, with the databases' own types.
func TestStateExamplesExist(t *testing.T) {
	for pkg, function := range map[string]string{
		"go.etcd.io/bbolt":                 "boltState",
		"github.com/boltdb/bolt":           "boltState",
		"github.com/cockroachdb/pebble":    "pebbleState",
		"github.com/cockroachdb/pebble/v2": "pebbleState",
		"github.com/dgraph-io/badger/v4":   "badgerState",
	} {
		source, err := os.ReadFile(filepath.Join("..", "..", "..", stateExample(pkg)))
		if err != nil || !strings.Contains(string(source), "\nfunc "+function+"(") {
			t.Errorf("the example for %s is %q, which lacks %s: %v", pkg, stateExample(pkg), function, err)
		}
	}
	for _, pkg := range []string{"", "os", "github.com/dgraph-io/badgerhold"} {
		if file := stateExample(pkg); file != "" {
			t.Errorf("the example for %q is %s", pkg, file)
		}
	}
}
