package machine

import (
	"bytes"
	"slices"
	"strings"

	"github.com/seaworthy-raft/seaworthy/service/internal/values"
)

// Bytes can follow a JSON text as white space, which readers of JSON skip: blankMark, and then four of values.Blanks
// for each byte, the lowest bits first. Only the snapshots of revision 0 use this; see state.go.
const blankMark = "\t\r\t\n"

func appendBlank(text, b []byte) []byte {
	text = append(slices.Grow(text, len(blankMark)+4*len(b)), blankMark...)
	for _, c := range b {
		text = append(text, values.Blanks[c&3], values.Blanks[c>>2&3], values.Blanks[c>>4&3], values.Blanks[c>>6])
	}
	return text
}

// cutBlank is the inverse of appendBlank. It ignores a further newline.
func cutBlank(all []byte) (text, b []byte, found bool) {
	text = bytes.TrimRight(all, values.Blanks)
	digits, found := bytes.CutPrefix(all[len(text):], []byte(blankMark))
	if !found {
		return all, nil, false
	}
	b = make([]byte, len(digits)/4)
	for i, digit := range digits[:4*len(b)] {
		b[i/4] |= byte(strings.IndexByte(values.Blanks, digit)) << (2 * (i % 4))
	}
	return text, b, true
}
