// Package testsize chooses how much work a test does. By default tests run with few seeds and small sizes, so that
// go test ./... is quick. SEAWORTHY_FULL=1 restores the full sizes, as .ci/run does.
package testsize

import "os"

// Full reports whether tests run at full size.
func Full() bool { return os.Getenv("SEAWORTHY_FULL") != "" }

// Pick returns quick by default, and full if tests run at full size.
func Pick[T any](quick, full T) T {
	if Full() {
		return full
	}
	return quick
}
