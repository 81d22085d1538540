//go:build !unix

package mutant

// note allocates the coverage table.
func note(name string) *[NumberMax + 1]byte {
	if name != "" {
		panic(Seen + ": this needs a Unix system")
	}
	return new([NumberMax + 1]byte)
}
