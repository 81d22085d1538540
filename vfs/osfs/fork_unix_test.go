//go:build unix

package osfs

import (
	"os"
	"os/exec"
	"testing"
)

// A child holds copies of all descriptors between fork and exec. This one keeps the directory's for longer.
func TestCloseUnlocksWhileAChildHasTheDescriptors(t *testing.T) {
	for name, first := range map[string]func(string) (*Dir, error){"writer": Open, "reader": OpenReadOnly} {
		t.Run(name, func(t *testing.T) {
			path := t.TempDir()
			_ = open(t, path).Close() // a reader creates no lock file
			d, err := first(path)
			if err != nil {
				t.Fatal(err)
			}

			child := exec.Command("sleep", "3600")
			child.ExtraFiles = []*os.File{d.self, d.lock}
			if err := child.Start(); err != nil {
				t.Fatal(err)
			}
			defer func() {
				_ = child.Process.Kill()
				_ = child.Wait()
			}()

			if err := d.Close(); err != nil {
				t.Fatal(err)
			}
			open(t, path)
		})
	}
}
