package main

import (
	"bytes"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/seaworthy-raft/seaworthy/internal/verify/gocmd"
)

var (
	packageClause = regexp.MustCompile(`(?m)^package (\w+)`)
	testFunction  = regexp.MustCompile(`(?m)^func (Test\w*\(\w+ \*testing\.T|Fuzz\w*\(|Example\w*\()`)
	startsItself  = regexp.MustCompile(`os\.Args\[0\]|os\.Executable`)
)

// detach deletes the source of a library package from beside its tests, and lets those import the library's instead. An
// example, which is a program or has only tests, stays as it is.
func detach(dir, importPath string) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}

	isLibrary := false
	tests := map[string][]byte{} // those within the package
	for _, entry := range entries {
		name := filepath.Join(dir, entry.Name())
		if filepath.Ext(name) != ".go" {
			continue
		}
		text, err := os.ReadFile(name)
		if err != nil {
			return err
		}
		switch clause := string(packageClause.Find(text)); {
		case clause == "package main", strings.HasSuffix(clause, "_test"):
		case strings.HasSuffix(name, "_test.go"):
			tests[name] = text
		default:
			isLibrary = true
			if err := os.Remove(name); err != nil {
				return err
			}
		}
	}
	if !isLibrary {
		return nil
	}

	for name, text := range tests {
		end := packageClause.FindIndex(text)[1]
		text = fmt.Appendf(nil, "%s; import . %q%s", text[:end], importPath, text[end:])
		if err := os.WriteFile(name, text, 0o600); err != nil {
			return err
		}
	}
	return nil
}

// keepPublic erases the declarations in the files of one package that a user could not have written, and then those that
// need them. It returns the number of tests erased.
//
// source must have the release's own library, so that what today's has broken is kept, and fails to compile.
func keepPublic(source *gocmd.Source, dir string, names []string) (erased int, err error) {
	p := pruner{source: source, names: names, texts: map[string][]byte{}}
	for _, name := range names {
		p.texts[name], err = os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			return 0, err
		}
		erased += len(testFunction.FindAll(p.texts[name], -1))
	}

	for changed := true; changed; {
		if changed, err = p.prune(); err != nil {
			return 0, err
		}
	}

	for name, text := range p.texts {
		erased -= len(testFunction.FindAll(text, -1))
		if err := os.WriteFile(filepath.Join(dir, name), text, 0o600); err != nil {
			return 0, err
		}
	}
	return erased, nil
}

// pruner holds the files of one package while their declarations are erased.
type pruner struct {
	source *gocmd.Source
	names  []string
	texts  map[string][]byte
	// lostMain is set once TestMain or an init function is gone. A test that starts its own program, and relies on them
	// to make that do something else, would then start itself without end.
	lostMain bool
}

// prune erases each import and declaration that has a type error, and reports whether there was one.
func (p *pruner) prune() (changed bool, _ error) {
	var files []*ast.File
	for _, name := range p.names {
		file, err := parser.ParseFile(p.source.Files, name, p.texts[name], parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			return false, err
		}
		files = append(files, file)
	}

	var wrong []token.Pos
	config := types.Config{Importer: p.source, Error: func(err error) { wrong = append(wrong, err.(types.Error).Pos) }}
	_, _ = config.Check("tests", p.source.Files, files, nil) // Error has received them all

	for i, file := range files {
		text := p.texts[p.names[i]]
		for _, part := range partsOf(file) {
			from, to := part.Pos()-file.FileStart, part.End()-file.FileStart
			invalid := slices.ContainsFunc(wrong, func(at token.Pos) bool { return part.Pos() <= at && at < part.End() })
			if !invalid && !(p.lostMain && startsItself.Match(text[from:to])) {
				continue
			}

			changed = true
			if f, ok := part.(*ast.FuncDecl); ok && (f.Name.Name == "TestMain" || f.Name.Name == "init") {
				p.lostMain = true
			}
			if d, ok := part.(*ast.GenDecl); ok && d.Doc != nil { // it may be a directive
				from = d.Doc.Pos() - file.FileStart
			}
			blank(text[from:to])
		}
	}
	return changed, nil
}

// partsOf returns what can be erased from a file: its declarations, and each import in a list.
func partsOf(file *ast.File) (parts []ast.Node) {
	for _, decl := range file.Decls {
		imports, ok := decl.(*ast.GenDecl)
		if !ok || imports.Tok != token.IMPORT || !imports.Lparen.IsValid() {
			parts = append(parts, decl)
			continue
		}
		for _, spec := range imports.Specs {
			parts = append(parts, spec)
		}
	}
	return parts
}

// blank overwrites text with spaces. It keeps the line breaks, so that a failure names a line of the released file.
func blank(text []byte) {
	for line := range bytes.SplitSeq(text, []byte("\n")) {
		copy(line, bytes.Repeat([]byte(" "), len(line)))
	}
}
