package patchset

import "strconv"

// switchDir is the package that merged files import, relative to the module's root. It exists only in the overlay.
const switchDir = "internal/patchswitch"

// The environment of a merged program has either the number of the patch to turn on, or the name of an existing file in
// which the probes record one reach per patch.
const (
	onVariable     = "SEAWORTHY_PATCH"
	probesVariable = "SEAWORTHY_PATCH_PROBES"
)

// switchOn returns the environment variable that turns on the patch with that number.
func switchOn(number int) string { return onVariable + "=" + strconv.Itoa(number) }

// reach is how close a clean run came to a patch. The values also appear in switchSource.
type reach byte

const (
	unreached reach = 0
	sameValue reach = 1 // only changed conditions ran, and the patch would not have changed their values
	mayDiffer reach = 2
)

// switchSource is the source of the switch, with a verb for the number of patches. It calls the operating system
// directly and takes no lock, because a lock could change the simulation's schedule. Probes write at once, because the
// program has no hook for its exit.
const switchSource = `package patchswitch

import "syscall"

var (
	On, _     = syscall.Getenv("` + onVariable + `")
	probes, _ = syscall.Getenv("` + probesVariable + `")
	reached   [%d]byte
)

const (
	sameValue = 1
	mayDiffer = 2
)

func Differs(patch int) bool {
	record(patch, mayDiffer)
	return true
}

func Compare(patch int, equal func() bool) bool {
	if probes != "" && reached[patch] != mayDiffer {
		compare(patch, equal)
	}
	return true
}

func compare(patch int, equal func() bool) {
	reach := byte(mayDiffer)
	defer func() {
		recover() // the patched condition may lack a guard
		record(patch, reach)
	}()
	if equal() {
		reach = sameValue
	}
}

func record(patch int, reach byte) {
	if probes == "" || reached[patch] >= reach {
		return
	}
	reached[patch] = reach

	fd, err := syscall.Open(probes, syscall.O_WRONLY, 0)
	if err == nil {
		_, err = syscall.Write(fd, reached[:])
		syscall.Close(fd)
	}
	if err != nil {
		println("cannot write", probes, err.Error())
		syscall.Exit(1)
	}
}
`
