package cli

import (
	"errors"
	"strconv"

	"github.com/dustin/go-humanize"
)

// Size is a flag for a number of bytes, written as 1048576, 1MiB or 1.5GB.
type Size uint64

// Set implements pflag.Value.
func (s *Size) Set(text string) error {
	n, err := humanize.ParseBytes(text)
	if err != nil || n > 1<<60 {
		return errors.New("want a size such as 4096, 64MiB or 2GB")
	}
	*s = Size(n)
	return nil
}

// String returns the exact size, in the largest binary unit that divides it.
func (s *Size) String() string {
	n, unit := uint64(*s), ""
	for _, next := range []string{"KiB", "MiB", "GiB", "TiB"} {
		if n == 0 || n%1024 != 0 {
			break
		}
		n, unit = n/1024, next
	}
	return strconv.FormatUint(n, 10) + unit
}

// Type implements pflag.Value.
func (*Size) Type() string { return "size" }
