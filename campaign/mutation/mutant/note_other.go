//go:build !unix

package mutant

// note allocates the coverage table.
func note(name string) *[2 * (NumberMax + 1)]byte {
	if name != "" {
		panic(Seen + ": this needs a Unix system")
	}
	return new([2 * (NumberMax + 1)]byte)
}
