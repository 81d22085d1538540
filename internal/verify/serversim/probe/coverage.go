package probe

import (
	"encoding/hex"
	"slices"
)

var files [][]bool

// Cover registers the flags that the branches of one file set. Only an init function may call it.
func Cover(taken []bool) { files = append(files, taken) }

// Coverage returns engine.Result.Coverage. It must follow the run.
func Coverage() string {
	all := slices.Concat(files...)
	bitmap := make([]byte, (len(all)+7)/8)
	for i, taken := range all {
		if taken {
			bitmap[i/8] |= 1 << (i % 8)
		}
	}
	return hex.EncodeToString(bitmap)
}
