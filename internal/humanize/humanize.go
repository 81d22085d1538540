// Package humanize formats numbers for summaries and reports.
package humanize

import "strconv"

// Comma formats n with thousands separators, such as "1,234,567".
func Comma(n uint64) string {
	text := strconv.FormatUint(n, 10)
	for i := len(text) - 3; i > 0; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}
