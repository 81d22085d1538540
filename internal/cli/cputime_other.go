//go:build !unix && !windows

package cli

import "time"

// CPUTime is unknown on this platform; summaries show 0.
func CPUTime() time.Duration { return 0 }
