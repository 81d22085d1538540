package cli

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
)

// This file decides where the tools may write. A tool may replace its own earlier output, but not a file that
// another program or the user wrote, nor the evidence of a failure that cannot be reproduced.

// ownBytesMax bounds how much of an existing file CheckOutputFile reads. The pages that the tools write are smaller.
const ownBytesMax = 64 << 20

// CheckOutputFile returns an error if writing to name would overwrite a non-empty regular file whose content isOwn does not
// recognize. kind describes what isOwn recognizes, such as "a simrun report".
func CheckOutputFile(name, kind string, isOwn func(content []byte) bool) error {
	info, err := os.Stat(name)
	if err != nil || !info.Mode().IsRegular() || info.Size() == 0 {
		return nil // There is nothing to lose, or the write will report the error.
	}
	f, err := os.Open(name)
	if err != nil {
		return err
	}
	defer f.Close()
	content, err := io.ReadAll(io.LimitReader(f, ownBytesMax))
	if err != nil {
		return err
	}
	if !isOwn(content) {
		return fmt.Errorf("refusing to overwrite %s, which is not %s; remove it or choose another name", name, kind)
	}
	return nil
}

// ReplaceFile writes a file atomically, and creates its directory. The file stays complete after an error, a crash or a
// power loss, and also if another process writes it at the same time.
func ReplaceFile(name string, write func(io.Writer) error) error {
	if err := os.MkdirAll(filepath.Dir(name), 0o777); err != nil {
		return err
	}
	f, err := os.OpenFile(name+".part-"+rand.Text()[:8], os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o666)
	if err != nil {
		return err
	}
	if err = errors.Join(write(f), f.Sync(), f.Close()); err == nil {
		err = os.Rename(f.Name(), name)
	}
	if err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	if runtime.GOOS == "windows" { // Windows cannot fsync a directory.
		return nil
	}
	d, err := os.Open(filepath.Dir(name))
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// runFiles are the files that writing a simulated run replaces or removes. scenario.json is not listed: users keep
// their own scenario there, and package hunt preserves it.
var runFiles = []string{"repro.json", "summary.txt", "history.json", "report.html", "trace.jsonl", "origin.json"}

// CheckRunDir returns an error unless the files of a simulated run may be written to dir: either none of them exists
// there, or dir holds an earlier run that can be reproduced.
func CheckRunDir(dir string) error {
	var repro struct {
		Verdict   string `json:"verdict"`
		TraceHash string `json:"trace_hash"`
		Tape      string `json:"tape"`
	}
	data, err := os.ReadFile(filepath.Join(dir, "repro.json"))
	if err == nil && json.Unmarshal(data, &repro) == nil && repro.TraceHash != "" && repro.Tape != "" {
		if repro.Verdict == "nondeterminism" {
			return fmt.Errorf("refusing to overwrite %s, whose nondeterministic run cannot be reproduced", dir)
		}
		return nil
	}
	for _, file := range runFiles {
		name := filepath.Join(dir, file)
		if _, err := os.Lstat(name); err == nil {
			return fmt.Errorf("refusing to overwrite %s, which does not belong to a simulated run", name)
		}
	}
	return nil
}

// RunDir returns the first of dir, dir.2, dir.3 and so on that passes CheckRunDir.
func RunDir(dir string) string {
	for n := 1; ; n++ {
		if name := numbered(dir, n); CheckRunDir(name) == nil {
			return name
		}
	}
}

// NewDir creates and returns the first of dir, dir.2, dir.3 and so on that does not exist. Concurrent callers get
// different directories.
func NewDir(dir string) (string, error) {
	if err := os.MkdirAll(filepath.Dir(dir), 0o755); err != nil {
		return "", err
	}
	for n := 1; ; n++ {
		name := numbered(dir, n)
		if err := os.Mkdir(name, 0o755); !errors.Is(err, fs.ErrExist) {
			return name, err
		}
	}
}

func numbered(name string, n int) string {
	if n == 1 {
		return name
	}
	return name + "." + strconv.Itoa(n)
}
