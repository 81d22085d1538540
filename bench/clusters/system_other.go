//go:build !linux

package main

import (
	"runtime"
	"time"
)

func nap(d time.Duration) { time.Sleep(d) }

func processor() string { return runtime.GOARCH }
