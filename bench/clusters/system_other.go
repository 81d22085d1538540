//go:build !linux

package main

import (
	"errors"
	"runtime"
	"time"
)

func nap(d time.Duration) { time.Sleep(d) }

func startLink(time.Duration) error { return errors.New("this needs Linux") }

func processor() string { return runtime.GOARCH }
