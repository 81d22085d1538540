package hunt

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/seaworthy-raft/seaworthy/internal/input/textfile"
)

// The directory of a failing run has the same layout for every simulator. Its files are written in this order, the
// smallest and most important first:
//
//	the record    what a replay needs: repro.json, or the plan.json of a simulation with goroutines
//	summary.txt   the failure, the command that repeats it, and a list of the other files
//	other files   report.html, which explains the run, and the simulator's own, such as the events
//	origin.json   only for a shrunk run. It is removed first and written last, so a directory that has it is complete.
//
// The shrunk run has such a directory too, within that of the original.
const (
	summaryName = "summary.txt"
	originName  = "origin.json"
	// ReportName is the name of the page that explains a run.
	ReportName = "report.html"
	// SmallName is the name of the subdirectory that holds the shrunk run.
	SmallName = "small"
)

// Contents is what a simulator puts into the directory of a failing run.
type Contents struct {
	// Record is the file from which the run is replayed. It is the zero File if there was no time to record the run.
	Record File
	Others []File
	// Sections are added to summary.txt.
	Sections []Section
	// Code is the result of ThisCode.
	Code Code
}

// A File is one file in the directory of a failing run.
type File struct {
	Name  string
	About string // for the list in summary.txt
	Write func(io.Writer) error
}

// ReportFile returns the page that explains a run.
func ReportFile(write func(io.Writer) error) File {
	return File{Name: ReportName, About: "the full report, to open in a browser", Write: write}
}

// A Section is a part of a summary.
type Section struct{ Title, Text string }

// CheckDir returns an error if the directories of failing seeds could not be written under dir, so that a caller can
// find out before any seed runs. It removes everything that it creates.
func CheckDir(dir string) error {
	if dir == "" {
		return nil
	}
	// missing is the topmost directory that does not exist yet; it and those below it are removed again. A dangling
	// symbolic link counts as existing, and must not be removed.
	missing := ""
	for d := filepath.Clean(dir); ; d = filepath.Dir(d) {
		if _, err := os.Lstat(d); !errors.Is(err, fs.ErrNotExist) || d == filepath.Dir(d) {
			break
		}
		missing = d
	}
	err := os.MkdirAll(dir, 0o755)
	if err == nil {
		var f *os.File
		if f, err = os.CreateTemp(dir, ".writable-"); err == nil {
			_, err = f.WriteString("can this directory be written to?\n")
			err = errors.Join(err, f.Close(), os.Remove(f.Name()))
		}
	}
	for d := filepath.Clean(dir); missing != ""; d = filepath.Dir(d) {
		if os.Remove(d) != nil || d == missing { // Another process may have created files there.
			break
		}
	}
	if err != nil {
		return fmt.Errorf("the output of failing seeds cannot be written to %s: %w", dir, err)
	}
	return nil
}

// WriteFolder writes the directory of a failing run, and replaces any files with the same names. Once the record is
// written it sets o.Folder, so that the other files can show the command that replays it. Files that could not be
// written are added to o.NotWritten.
func (o *Outcome) WriteFolder(dir string, c *Contents) {
	o.writeFolder(&folder{dir: dir, create: createFile}, c)
}

func (o *Outcome) writeFolder(f *folder, c *Contents) {
	err := os.Remove(filepath.Join(f.dir, originName)) // It describes the previous run.
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		o.NotWritten = append(o.NotWritten, originName+": "+err.Error())
		return
	}

	if c.Record.Name != "" && f.write(c.Record.Name, c.Record.Write) {
		o.Folder = f.dir
	}
	f.write(summaryName, func(w io.Writer) error {
		_, err := io.WriteString(w, summaryFileText(o, c))
		return err
	})
	for _, file := range c.Others {
		f.write(file.Name, file.Write)
	}
	o.NotWritten = append(o.NotWritten, f.failed...)
}

// summaryFileText returns the text of summary.txt, with the most important sections first.
func summaryFileText(o *Outcome, c *Contents) string {
	var b strings.Builder
	section := func(title, text string) {
		if text = strings.TrimRight(text, "\n"); text != "" {
			fmt.Fprintf(&b, "\n%s\n  %s\n", title, strings.ReplaceAll(text, "\n", "\n  "))
		}
	}
	fmt.Fprintf(&b, "seed %d: %s", o.Seed, o.Verdict)
	if f := o.Failure; f != nil {
		fmt.Fprintf(&b, ": %s\n", f.Property)
		if m := f.Meaning; m != "" {
			fmt.Fprintf(&b, "%s\n", m)
		}
		section("What happened", f.Detail)
		section("Where", whereText(f))
	} else {
		b.WriteByte('\n')
	}
	repeat := o.repeat("")
	if watch := o.repeat("--trace"); watch != repeat {
		repeat += "\n" + watch
	}
	section("Repeat it", repeat)
	section("Timeline", strings.Join(o.Story, "\n"))
	if atSign.MatchString(b.String()) {
		section("Notation", notation)
	}
	for _, s := range c.Sections {
		section(s.Title, s.Text)
	}
	section("Made by", fmt.Sprintf("%s\ntrace hash %s", c.Code.text(), hashText(o.TraceHash)))

	var files strings.Builder
	if c.Record.Name != "" {
		for _, f := range append([]File{c.Record}, c.Others...) {
			fmt.Fprintf(&files, "%-13s %s\n", f.Name, f.About)
		}
	}
	section("Other files in this directory", files.String())
	return b.String()
}

// Origin identifies the run from which a shrunk run was derived.
type Origin struct {
	TraceHash string `json:"trace_hash"` // of the original run
	Attempts  int    `json:"attempts"`   // how many runs the shrinker was allowed
}

// WriteOrigin completes the directory of a shrunk run. It writes nothing unless all other files were written.
func (o *Outcome) WriteOrigin(from Origin) {
	if o.Folder == "" || len(o.NotWritten) > 0 {
		return
	}
	f := folder{dir: o.Folder, create: createFile}
	f.write(originName, func(w io.Writer) error { return json.NewEncoder(w).Encode(from) })
	o.NotWritten = f.failed
}

// ReadOrigin returns the Origin of the shrunk run in dir. It returns false unless that directory is complete.
func ReadOrigin(dir string) (Origin, bool) {
	const kibMax = 64 // It has two short fields.
	var from Origin
	text, err := textfile.Read(filepath.Join(dir, originName), kibMax)
	if err != nil || json.Unmarshal(text, &from) != nil {
		return Origin{}, false
	}
	return from, true
}

// folder writes files into a directory, each completely or not at all.
type folder struct {
	dir    string
	create func(name string) (io.WriteCloser, error)
	failed []string // what could not be written, and why
}

// createFile creates a file on a real disk.
func createFile(name string) (io.WriteCloser, error) { return os.Create(name) }

// write writes a file and reports whether that succeeded. If not, it removes the incomplete
// file, because the other files need the space, and keeps an older file of that name.
func (f *folder) write(name string, content func(io.Writer) error) bool {
	err := f.tryWrite(name, content)
	if err != nil {
		f.failed = append(f.failed, fmt.Sprintf("%s: %v", name, err))
	}
	return err == nil
}

func (f *folder) tryWrite(name string, content func(io.Writer) error) (err error) {
	if err := os.MkdirAll(f.dir, 0o755); err != nil {
		return err
	}
	essential := name == reproName
	name = filepath.Join(f.dir, name)
	part := name + ".part"
	file, err := f.create(part)
	if err != nil {
		return err
	}
	defer func() {
		// A model may panic when it describes its operations.
		if p := recover(); p != nil {
			err = fmt.Errorf("panic: %v", p)
		}
		err = errors.Join(err, file.Close())
		if err == nil {
			err = os.Rename(part, name)
		}
		if err != nil {
			_ = os.Remove(part)
		}
	}()
	if essential {
		return content(file)
	}
	return content(&limitedWriter{file, fileBytesMax})
}
