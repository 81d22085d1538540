//go:build !unix && !windows

package cputime

import "time"

// Process is unknown on this platform; summaries show 0.
func Process() time.Duration { return 0 }
