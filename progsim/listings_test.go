package progsim_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/seaworthy-raft/seaworthy/progsim"
)

// replaysSegments returns a setup whose machine expects list to return the files of a log in order.
func replaysSegments(list func(dir string) ([]os.DirEntry, error)) func(*progsim.World) {
	return func(w *progsim.World) {
		w.Machine("a", func(dir string) error {
			for i := range 8 {
				if err := os.WriteFile(filepath.Join(dir, fmt.Sprint("segment-", i)), nil, 0o600); err != nil {
					return err
				}
			}

			entries, err := list(dir)
			var names []string
			for _, entry := range entries {
				names = append(names, entry.Name())
			}
			if !slices.IsSorted(names) {
				w.Failf("Order", "the segments are replayed out of order")
			}
			return err
		})
	}
}

func listUnsorted(dir string) ([]os.DirEntry, error) {
	f, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return f.ReadDir(-1)
}

func init() {
	processPrograms = append(processPrograms,
		testProgram{"forgets-to-sort", "Order", "out of order", replaysSegments(listUnsorted)},
		testProgram{"sorts", "", "", replaysSegments(os.ReadDir)})
}
