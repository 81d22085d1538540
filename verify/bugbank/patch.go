package bugbank

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/bluekeyes/go-gitdiff/gitdiff"
)

// Patch is a unified diff, as `git diff` or `diff -u` writes it. It changes existing files;
// it cannot create, rename or delete any. Text before the first file is a comment.
type Patch struct {
	Files []FilePatch
}

// FilePatch changes one file.
type FilePatch struct {
	// Name is the file, with slashes, relative to the root of the module.
	Name  string
	hunks []hunk
}

// hunk replaces the lines before with the lines after. Each line includes its newline,
// if it has one.
type hunk struct {
	start         int // line number of before[0] in the old file, from 1
	before, after []string
}

// errPatch is the error for text that is not a suitable patch, wrapped with what is wrong.
var errPatch = errors.New("not a usable patch")

// ParsePatch reads a patch.
func ParsePatch(text []byte) (*Patch, error) {
	files, _, err := gitdiff.Parse(bytes.NewReader(text))
	if err != nil {
		return nil, fmt.Errorf("%w: %v", errPatch, err)
	}
	if len(files) == 0 {
		return nil, fmt.Errorf("%w: it names no file", errPatch)
	}
	p := new(Patch)
	for _, file := range files {
		f, err := filePatch(text, file)
		if err != nil {
			return nil, fmt.Errorf("%w: %v", errPatch, err)
		}
		if slices.ContainsFunc(p.Files, func(other FilePatch) bool { return other.Name == f.Name }) {
			return nil, fmt.Errorf("%w: %s appears twice", errPatch, f.Name)
		}
		p.Files = append(p.Files, f)
	}
	return p, nil
}

// filePatch converts one file of the patch in text.
func filePatch(text []byte, file *gitdiff.File) (FilePatch, error) {
	// Unless the patch has git's header line, gitdiff keeps the prefix of the new name, and drops the old name.
	f := FilePatch{Name: strings.TrimPrefix(cmp.Or(file.NewName, file.OldName), "b/")}
	keepsName, err := regexp.Compile(`(?m)^--- (a/)?` + regexp.QuoteMeta(f.Name) + `\s`)
	switch {
	case err != nil: // the name is not UTF-8
		return f, fmt.Errorf("%q is not a file of the module", f.Name)
	case file.IsNew || file.IsDelete || !keepsName.Match(text):
		return f, fmt.Errorf("it creates, deletes or renames %s; it must change an existing file in place", f.Name)
	case !fs.ValidPath(f.Name):
		return f, fmt.Errorf("%q is not a file of the module", f.Name)
	case len(file.TextFragments) == 0:
		return f, fmt.Errorf("%s has no hunk", f.Name)
	}
	for _, fragment := range file.TextFragments {
		h := hunk{start: int(fragment.OldPosition)}
		for _, line := range fragment.Lines {
			if line.Old() {
				h.before = append(h.before, line.Line)
			}
			if line.New() {
				h.after = append(h.after, line.Line)
			}
		}
		if len(h.before) == 0 {
			return f, fmt.Errorf("%s: the hunk for line %d has no context, so nothing says where it belongs", f.Name, h.start)
		}
		f.hunks = append(f.hunks, h)
	}
	return f, nil
}

// splitLines keeps each line's newline, so that a missing last one is seen.
func splitLines(text []byte) []string { return slices.Collect(strings.Lines(string(text))) }

// Apply returns text with the patch applied. Every line that the patch expects must be
// there exactly. Its line numbers may be off, as they are after a change elsewhere in the
// file, but then the lines must occur in only one place.
func (f *FilePatch) Apply(text []byte) ([]byte, error) {
	old := splitLines(text)
	var out []string
	next := 0 // first line of old not yet in out
	for _, h := range f.hunks {
		// Earlier hunks of the patch do not shift the line numbers of the old file.
		at, err := h.find(old, next)
		if err != nil {
			return nil, fmt.Errorf("%s: hunk for line %d: %w", f.Name, h.start, err)
		}
		out = append(out, old[next:at]...)
		out = append(out, h.after...)
		next = at + len(h.before)
	}
	out = append(out, old[next:]...)
	return []byte(strings.Join(out, "")), nil
}

// find returns the position in old, at least from, where the hunk belongs.
func (h *hunk) find(old []string, from int) (int, error) {
	if at := h.start - 1; at >= from && h.matches(old, at) {
		return at, nil
	}
	found := -1
	for at := 0; at+len(h.before) <= len(old); at++ {
		if !h.matches(old, at) {
			continue
		}
		if found >= 0 {
			return 0, fmt.Errorf("its lines are not at line %d but at lines %d and %d: give it more context", h.start, found+1, at+1)
		}
		found = at
	}
	switch {
	case found < 0:
		return 0, fmt.Errorf("the file has changed: %s; make the patch again", h.nearest(old))
	case found < from:
		return 0, fmt.Errorf("its lines are at line %d, before the end of the previous hunk", found+1)
	}
	return found, nil
}

func (h *hunk) matches(old []string, at int) bool {
	return at >= 0 && at <= len(old)-len(h.before) && slices.Equal(old[at:at+len(h.before)], h.before)
}

// nearest describes the first mismatch at the place that matches best.
func (h *hunk) nearest(old []string) string {
	best, bestAt := -1, 0
	for at := range old {
		n := 0
		for n < len(h.before) && at+n < len(old) && old[at+n] == h.before[n] {
			n++
		}
		if n > best {
			best, bestAt = n, at
		}
	}
	if best <= 0 {
		return fmt.Sprintf("no line is %q", strings.TrimSuffix(h.before[0], "\n"))
	}
	got := "the end of the file"
	if bestAt+best < len(old) {
		got = strconv.Quote(strings.TrimSuffix(old[bestAt+best], "\n"))
	}
	return fmt.Sprintf("line %d should be %q and is %s", bestAt+best+1, strings.TrimSuffix(h.before[best], "\n"), got)
}
