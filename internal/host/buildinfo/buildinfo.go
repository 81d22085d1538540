// Package buildinfo reports which version of this module a program was built from.
package buildinfo

import (
	"runtime/debug"
	"sync"
)

const module = "github.com/seaworthy-raft/seaworthy"

// Version returns the module version that the go command recorded in the binary: a tag or a pseudo-version, with
// "+dirty" for uncommitted changes. It returns "devel" if none was recorded, as under go run and go test.
var Version = sync.OnceValue(func() string {
	info, _ := debug.ReadBuildInfo()
	return versionOf(info)
})

func versionOf(info *debug.BuildInfo) string {
	if info == nil {
		return "devel"
	}
	// In a user's program this module is a dependency, and the main module's version says nothing about it.
	for _, m := range append([]*debug.Module{&info.Main}, info.Deps...) {
		if m.Path != module {
			continue
		}
		if m.Replace != nil {
			m = m.Replace
		}
		if m.Version != "" && m.Version != "(devel)" {
			return m.Version
		}
	}
	return "devel"
}
