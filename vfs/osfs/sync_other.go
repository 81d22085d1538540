//go:build !linux

package osfs

import (
	"errors"
	"os"
)

func syncData(f *os.File) error { return f.Sync() }

func evict(*os.File) {}

func writeBack(*os.File, int64, int64) error { return nil }

func queueWriteBack(*os.File, int64, int64) error { return nil }

func beginWriteBack(*os.File) error { return nil }

func readInPages(*os.File) error { return errors.ErrUnsupported }
