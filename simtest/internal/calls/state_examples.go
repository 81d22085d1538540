package calls

import (
	"fmt"
	"reflect"
	"strings"
)

// stateExamples are the files of this repository that have a Spec.State for a database, by the database's module.
var stateExamples = []struct{ module, file string }{
	{"go.etcd.io/bbolt", "examples/peers/ondisk/state_bbolt_test.go"},
	{"github.com/boltdb/bolt", "examples/peers/ondisk/state_bbolt_test.go"},
	{"github.com/cockroachdb/pebble", "examples/peers/ondisk/state_pebble_test.go"},
	{"github.com/dgraph-io/badger", "examples/peers/ondisk/state_badger_test.go"},
}

// stateExampleAdvice returns a line that points to the example for a database's type, or "" if there is none.
func stateExampleAdvice(t reflect.Type) string {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	file := stateExample(t.PkgPath())
	if file == "" {
		return ""
	}
	return fmt.Sprintf("\n  For this database, copy the function for Spec.State from %s in seaworthy's repository.", file)
}

// stateExample returns the file for a package of any major version of a database, or "".
func stateExample(pkg string) string {
	for _, example := range stateExamples {
		if pkg == example.module || strings.HasPrefix(pkg, example.module+"/") {
			return example.file
		}
	}
	return ""
}
