package daemon

import (
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node"
)

// Package server knows a cluster only by its ID, a hash of the name that the operator has chosen. This file puts the
// names back into what the operator reads.

// nameFile holds the cluster's name in a data directory. It is only for messages, so it may be missing or wrong.
const nameFile = "cluster-name"

func recordedName(dir string) string {
	text, _ := os.ReadFile(filepath.Join(dir, nameFile))
	return strings.TrimSuffix(string(text), "\n")
}

// recordName is called once dir is known to belong to the cluster of that name.
func recordName(dir, name string) {
	if recordedName(dir) != name {
		_ = os.WriteFile(filepath.Join(dir, nameFile), []byte(name+"\n"), 0o600)
	}
}

// clusterNames replaces the IDs of the clusters whose names are known here.
func (o *startOptions) clusterNames() *strings.Replacer {
	var pairs []string
	for _, name := range []string{o.cluster, recordedName(o.base.Dir), o.program.Name, "dev"} {
		id, quoted := node.ClusterText(clusterID(name)), strconv.Quote(name)
		pairs = append(pairs, strconv.Quote(id), quoted, id, quoted)
	}
	return strings.NewReplacer(pairs...)
}

// namedError is an error whose text has the names of clusters.
type namedError struct {
	error
	names *strings.Replacer
}

func (e namedError) Error() string { return e.names.Replace(e.error.Error()) }
func (e namedError) Unwrap() error { return e.error }

// nameInLog returns a ReplaceAttr function for slog, which does the same in errors.
func nameInLog(names *strings.Replacer) func([]string, slog.Attr) slog.Attr {
	return func(_ []string, a slog.Attr) slog.Attr {
		if a.Value.Kind() == slog.KindAny {
			if err, ok := a.Value.Any().(error); ok {
				a.Value = slog.AnyValue(namedError{err, names})
			}
		}
		return a
	}
}
