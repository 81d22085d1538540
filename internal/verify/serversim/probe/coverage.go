package probe

import (
	"encoding/hex"
	"slices"
	"strings"
)

type file struct {
	name  string
	taken []bool
}

var files []file

// Cover registers the flags that the branches of one file set. Only an init function may call it.
func Cover(name string, taken []bool) { files = append(files, file{name, taken}) }

// Coverage returns engine.Result.Coverage. It must follow the run.
func Coverage() string {
	var words []string
	for _, f := range files {
		bitmap := make([]byte, (len(f.taken)+7)/8)
		for i, taken := range f.taken {
			if taken {
				bitmap[i/8] |= 1 << (i % 8)
			}
		}
		if slices.Contains(f.taken, true) {
			words = append(words, f.name+"="+hex.EncodeToString(bitmap))
		}
	}
	return strings.Join(words, " ")
}
