//go:build unix

package textfile

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

func TestLimitOfFilesAndPipes(t *testing.T) {
	const limit = 2 << 20
	for _, pipe := range []bool{false, true} {
		for _, size := range []int{limit, limit + 1} {
			name := filepath.Join(t.TempDir(), "run")
			text := `{"a":"` + strings.Repeat("x", size-len(`{"a":""}`)) + `"}`
			written := make(chan error, 1)
			write := func() { written <- os.WriteFile(name, []byte(text), 0o600) }
			if pipe {
				err := syscall.Mkfifo(name, 0o600)
				if err != nil {
					t.Fatal(err)
				}
				go write()
			} else {
				write()
			}

			got, err := readCounted(name, limit)
			refused := err != nil && strings.Contains(err.Error(), "larger than 2 MiB")
			if refused != (size > limit) || (!refused && string(got) != text) {
				t.Errorf("%d bytes, pipe %t: %d bytes are read, %v", size, pipe, len(got), err)
			}
			if err := <-written; err != nil {
				t.Error(err)
			}
		}
	}
}
