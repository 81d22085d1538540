package testkit

import (
	"fmt"
	"strings"

	"github.com/seaworthy-raft/seaworthy/kv"
)

// Dataset is a sorted list of keys that begin with "p/", for the replies that come in parts.
type Dataset struct {
	Name string
	Keys []string
	// KeysPerWrite is how many of the keys fit into one transaction.
	KeysPerWrite int
	// PageSizes are the limits with which to list the keys.
	PageSizes []int

	padding string
}

// Value returns the value of a key.
func (d Dataset) Value(key string) string { return key + d.padding }

// Datasets returns one dataset for each bound that ends a part.
func Datasets() []Dataset {
	// These keys follow each other without a gap, have the greatest length, or must be escaped in a URL.
	longest := "p/b" + strings.Repeat("x", kv.KeyBytesMax-4)
	adjacent := []string{"p/a", "p/a\x00", "p/a\x00\x00", "p/a &+%", "p/aa", longest + "a", longest + "b", "p/c"}
	var many []string
	for i := range 2*kv.ScanItemsMax + 1 {
		many = append(many, fmt.Sprintf("p/%04d", i/3)+strings.Repeat("\x00", i%3))
	}
	return []Dataset{
		{"adjacent keys", adjacent, len(adjacent), []int{1, 2, len(adjacent) - 1, len(adjacent)}, ""},
		{"many keys", many, kv.TxnWritesMax, []int{len(many)}, ""},
		{"large values", adjacent[:5], 2, []int{5}, strings.Repeat("€", kv.ReplyBytesMax/9)},
	}
}
