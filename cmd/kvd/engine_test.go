package main

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func write(t *testing.T, name, text string) {
	t.Helper()
	if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o700), os.WriteFile(name, []byte(text), 0o600)); err != nil {
		t.Fatal(err)
	}
}

func TestForeignEngineFilesSurvive(t *testing.T) {
	for _, name := range []string{"engine", "engine/src/main.c", "engine.compact"} {
		for _, used := range []bool{false, true} {
			for engine := range engines {
				dir := t.TempDir()
				write(t, filepath.Join(dir, name), "precious")
				if used {
					write(t, filepath.Join(dir, "log", "LOCK"), "")
				}
				_, _, err := newStore(engine, dir)
				if text, _ := os.ReadFile(filepath.Join(dir, name)); string(text) != "precious" || (err == nil) != (engine == memory) {
					t.Errorf("%s with %s: the file has %q; %v", name, engine, text, err)
				}
			}
		}
	}
}

func TestEngineFileOfACrashIsReplaced(t *testing.T) {
	dir := t.TempDir()
	write(t, filepath.Join(dir, "log", "LOCK"), "")
	file := filepath.Join(dir, engineFile)
	for range 2 {
		_, engine, err := newStore("bbolt", dir)
		if err != nil {
			t.Fatal(err)
		}
		left, err := os.ReadFile(file)
		if err := errors.Join(err, engine.Close()); err != nil {
			t.Fatal(err)
		}
		write(t, file, string(left)) // as after a crash
	}
}
