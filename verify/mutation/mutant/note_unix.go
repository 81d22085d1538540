//go:build unix

package mutant

import (
	"os"
	"syscall"
)

// note allocates the coverage table. If name is not empty, the table is a memory mapping of that file, so that nothing
// has to be written at exit.
func note(name string) *[NumberMax + 1]byte {
	if name == "" {
		return new([NumberMax + 1]byte)
	}
	f, err := os.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		panic(err)
	}
	defer f.Close()
	if err := f.Truncate(NumberMax + 1); err != nil {
		panic(err)
	}
	b, err := syscall.Mmap(int(f.Fd()), 0, NumberMax+1, syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_SHARED)
	if err != nil {
		panic(err)
	}
	return (*[NumberMax + 1]byte)(b)
}
