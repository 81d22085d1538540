//go:build !unix

package unlinked

import "os"

func hasNoLinks(*os.File) bool { return false }
