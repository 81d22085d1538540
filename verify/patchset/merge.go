package patchset

import (
	"cmp"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/scanner"
	"go/token"
	"slices"
	"strings"
)

// source is a parsed Go file.
type source struct {
	text   []byte
	syntax *ast.File
	file   *token.File
}

func parse(name string, text []byte) (*source, error) {
	fset := token.NewFileSet()
	syntax, err := parser.ParseFile(fset, name, text, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	return &source{text: text, syntax: syntax, file: fset.File(syntax.Pos())}, nil
}

func (s *source) between(from, to token.Pos) []byte {
	return s.text[s.file.Offset(from):s.file.Offset(to)]
}

// tokens returns a range of the source on one line, without its comments and layout.
func (s *source) tokens(from, to token.Pos) string {
	text := s.between(from, to)
	var scan scanner.Scanner
	scan.Init(token.NewFileSet().AddFile("", -1, len(text)), text, nil, 0)

	var words []string
	for {
		_, kind, literal := scan.Scan()
		switch kind {
		case token.EOF:
			return strings.TrimSuffix(strings.Join(words, " "), " ;")
		case token.SEMICOLON:
			words = append(words, ";")
		default:
			words = append(words, cmp.Or(literal, kind.String()))
		}
	}
}

func (s *source) code(n ast.Node) string { return s.tokens(n.Pos(), n.End()) }

// lineDirective gives the text after it the position pos, so that stack traces name the right lines.
func (s *source) lineDirective(pos token.Pos) string {
	p := s.file.Position(pos)
	return fmt.Sprintf("/*line %s:%d:%d*/", p.Filename, p.Line, p.Column)
}

// declarations returns the declarations after the imports.
func (s *source) declarations() []ast.Decl {
	return slices.DeleteFunc(slices.Clone(s.syntax.Decls), func(d ast.Decl) bool {
		general, ok := d.(*ast.GenDecl)
		return ok && general.Tok == token.IMPORT
	})
}

// An insertion adds text to a source. Merging never removes text, so patches to the same lines do not conflict.
type insertion struct {
	at   token.Pos
	text string
}

// insert returns a range of the source with the insertions, all of which must be within it.
func (s *source) insert(from, to token.Pos, insertions []insertion) string {
	slices.SortStableFunc(insertions, func(a, b insertion) int { return cmp.Compare(a.at, b.at) })

	var out strings.Builder
	for _, in := range insertions {
		out.Write(s.between(from, in.at))
		out.WriteString(in.text)
		from = in.at
	}
	out.Write(s.between(from, to))
	return out.String()
}

// mergedFile collects the patches to one file.
type mergedFile struct {
	original   *source
	imports    []string // those that only patches need
	insertions []insertion
}

var errDeclaration = errors.New("it changes more than the bodies of functions")

// add merges the patch with the given number. If that is impossible, add returns the reason and changes nothing.
func (m *mergedFile) add(number int, patched *source) error {
	before := m.original.declarations()
	after := patched.declarations()
	if len(before) != len(after) {
		return errDeclaration
	}

	d := differ{number: number, original: m.original, patched: patched}
	for i := range before {
		if d.same(before[i], after[i]) {
			continue
		}

		// The range of a declared function's type includes its receiver and name.
		a, _ := before[i].(*ast.FuncDecl)
		b, _ := after[i].(*ast.FuncDecl)
		if a == nil || b == nil || a.Body == nil || b.Body == nil || !d.same(a.Type, b.Type) {
			return errDeclaration
		}

		start := a.Body.Lbrace + 1
		d.insert(start, switchedBody(number, patched, b)+m.original.lineDirective(start))
		d.function(a.Body, b.Body)
	}
	if len(d.insertions) == 0 {
		return errors.New("it changes no function")
	}

	m.insertions = append(m.insertions, d.insertions...)
	for _, spec := range patched.syntax.Imports {
		present := slices.ContainsFunc(m.original.syntax.Imports, func(s *ast.ImportSpec) bool { return d.same(s, spec) })
		if !present && !slices.Contains(m.imports, patched.code(spec)) {
			m.imports = append(m.imports, patched.code(spec))
		}
	}
	return nil
}

// render returns the merged source. switchPath is the import path of the switch.
func (m *mergedFile) render(switchPath string) string {
	file := m.original.syntax
	imports := insertion{file.Name.End(), fmt.Sprintf("; import (%q; %s)", switchPath, strings.Join(m.imports, "; "))}
	return m.original.insert(file.FileStart, file.FileEnd, append([]insertion{imports}, m.insertions...))
}

// switchedBody returns a statement that runs the body of f and returns, if the patch is on. The body stays within its
// function, so that recover and the call stack work as in an ordinary build.
func switchedBody(number int, s *source, f *ast.FuncDecl) string {
	suffix := fmt.Sprintf("_patch%d", number)
	var insertions []insertion

	// The scope of a label is the whole function, which now has several bodies.
	for n := range ast.Preorder(f.Body) {
		switch n := n.(type) {
		case *ast.LabeledStmt:
			insertions = append(insertions, insertion{n.Label.End(), suffix})
		case *ast.BranchStmt:
			if n.Label != nil {
				insertions = append(insertions, insertion{n.Label.End(), suffix})
			}
		}
	}

	// In a function's outermost block, "n, err := f()" assigns to a parameter or result err. In a nested block it
	// would shadow err, so it becomes "n, tmp := f(); err = tmp".
	declared := signatureNames(f)
	for i, statement := range f.Body.List {
		assign, ok := unlabeled(statement).(*ast.AssignStmt)
		if !ok || assign.Tok != token.DEFINE {
			continue
		}
		for _, left := range assign.Lhs {
			if name := s.code(left); declared[name] {
				unique := fmt.Sprintf("%s_%d", suffix, i)
				insertions = append(insertions,
					insertion{left.End(), unique},
					insertion{assign.End(), fmt.Sprintf("; %s = %s%s", name, name, unique)})
			}
		}
	}

	body := s.lineDirective(f.Body.Pos()) + s.insert(f.Body.Pos(), f.Body.End(), insertions)
	if f.Type.Results.NumFields() == 0 {
		body += "; return"
	}
	return fmt.Sprintf("if patchswitch.On == `%d` { %s };", number, body)
}

// signatureNames returns the names of the receiver, parameters and results.
func signatureNames(f *ast.FuncDecl) map[string]bool {
	names := map[string]bool{}
	for _, fields := range []*ast.FieldList{f.Recv, f.Type.Params, f.Type.Results} {
		if fields == nil {
			continue
		}
		for _, field := range fields.List {
			for _, name := range field.Names {
				names[name.Name] = true
			}
		}
	}
	delete(names, "_")
	return names
}

func unlabeled(s ast.Stmt) ast.Stmt {
	if labeled, ok := s.(*ast.LabeledStmt); ok {
		return unlabeled(labeled.Stmt)
	}
	return s
}
