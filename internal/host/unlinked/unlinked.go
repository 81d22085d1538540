// Package unlinked detects open files that have been deleted.
package unlinked

import "os"

// Is reports whether an open file has no name left. It reports false if the system cannot tell. A few file systems do
// not count names, so ignore the result for a file that seems deleted when it is opened.
func Is(f *os.File) bool { return hasNoLinks(f) }
