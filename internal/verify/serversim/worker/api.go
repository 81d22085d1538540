package worker

import (
	"go/ast"
	"go/token"
	"maps"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// This file finds the functions, errors, routes and commands of the product in its source, and makes them record their use.

// apiPackages are the directories whose exported functions, methods and errors a hunt should use.
var apiPackages = []string{"client", "server", "server/multiraft"}

// routePackages are the directories that declare HTTP routes, and commandPackage declares the Redis commands.
var routePackages = []string{"internal/servicekit/node/admin", "kvserver/internal/httpapi", "kvserver/internal/riotapi"}

const (
	commandPackage = "kvserver/internal/redisapi"
	commandPrefix  = "redis "
)

// apiNames returns the sorted names of the functions, errors, routes and commands of the module at root.
func apiNames(root string) ([]string, error) {
	names := map[string]bool{}
	for _, dir := range slices.Concat(apiPackages, routePackages, []string{commandPackage}) {
		files, err := parsePackage(root, dir)
		if err != nil {
			return nil, err
		}
		for _, file := range files {
			for n := range ast.Preorder(file) {
				names[apiName(dir, n)] = true
			}
			for _, id := range exportedErrors(dir, file) {
				names[dir+"."+id.Name] = true
			}
		}
	}
	delete(names, "")
	return slices.Sorted(maps.Keys(names)), nil
}

// routePattern matches a pattern of http.ServeMux that has a method.
var routePattern = regexp.MustCompile(`^(GET|HEAD|PUT|POST|PATCH|DELETE) /\S*$`)

// apiName returns the name of the function, route or command that a node declares in a package, or "".
func apiName(dir string, n ast.Node) string {
	switch n := n.(type) {
	case *ast.FuncDecl:
		return functionName(dir, n)
	case *ast.BasicLit:
		if text := stringOf(n); slices.Contains(routePackages, dir) && routePattern.MatchString(text) {
			return text
		}
	case *ast.CompositeLit:
		return commandName(dir, n)
	}
	return ""
}

// functionName returns the name of an exported function, or of an exported method of an exported type, or "". It omits
// methods that only format a value.
func functionName(dir string, f *ast.FuncDecl) string {
	if !slices.Contains(apiPackages, dir) || !f.Name.IsExported() || f.Name.Name == "Error" || f.Name.Name == "String" {
		return ""
	}
	if f.Recv == nil {
		return dir + "." + f.Name.Name
	}

	for n := range ast.Preorder(f.Recv.List[0].Type) {
		if receiver, ok := n.(*ast.Ident); ok && receiver.IsExported() {
			return dir + "." + receiver.Name + "." + f.Name.Name
		} else if ok {
			break
		}
	}
	return ""
}

// commandName returns the name in an entry of the table of Redis commands, or "". An entry without a function only
// groups its subcommands.
func commandName(dir string, entry *ast.CompositeLit) string {
	values := map[string]ast.Expr{}
	for _, element := range entry.Elts {
		if pair, ok := element.(*ast.KeyValueExpr); ok {
			values[nameOf(pair.Key)] = pair.Value
		}
	}

	name := stringOf(values["name"])
	runs := values["plan"] != nil || values["change"] != nil || values["do"] != nil
	if dir != commandPackage || name == "" || !runs {
		return ""
	}
	return commandPrefix + name
}

// stringOf returns the value of a string literal, or "".
func stringOf(e ast.Expr) string {
	literal, ok := e.(*ast.BasicLit)
	if !ok || literal.Kind != token.STRING {
		return ""
	}
	text, _ := strconv.Unquote(literal.Value) // the parser has checked it
	return text
}

// exportedErrors returns the variables of a file that are named like sentinel errors.
func exportedErrors(dir string, file *ast.File) (names []*ast.Ident) {
	if !slices.Contains(apiPackages, dir) {
		return nil
	}
	for _, spec := range specsOf(file, token.VAR) {
		for _, id := range spec.(*ast.ValueSpec).Names {
			if strings.HasPrefix(id.Name, "Err") {
				names = append(names, id)
			}
		}
	}
	return names
}

// recordUses makes the exported functions of a file record their calls, and the errors that they return. name is relative
// to the module's root.
func (r *rewriter) recordUses(name string, file *ast.File) {
	dir := path.Dir(name)
	for _, id := range exportedErrors(dir, file) {
		r.insert(file.FileEnd, "\nfunc init() { simprobe.DeclareError(%q, %s) }", dir+"."+id.Name, id.Name)
	}

	for _, d := range file.Decls {
		f, ok := d.(*ast.FuncDecl)
		if !ok || f.Body == nil || functionName(dir, f) == "" {
			continue
		}
		r.insert(f.Body.Lbrace+1, "simprobe.Use(%q);", functionName(dir, f))
		if result := r.nameError(f.Type.Results); result != "" {
			r.insert(f.Body.Lbrace+1, "defer simprobe.UseError(&%s);", result)
		}
	}
}

// nameError returns the name of the last result if that is an error, and names the results if necessary. results may be nil.
func (r *rewriter) nameError(results *ast.FieldList) string {
	if results.NumFields() == 0 {
		return ""
	}
	last := results.List[len(results.List)-1]
	if nameOf(last.Type) != "error" {
		return ""
	}

	const name = "simerr"
	switch {
	case last.Names == nil && !results.Opening.IsValid():
		r.insert(last.Pos(), "(%s ", name)
		r.insert(last.End(), ")")
	case last.Names == nil:
		for _, other := range results.List[:len(results.List)-1] {
			r.insert(other.Pos(), "_ ")
		}
		r.insert(last.Pos(), "%s ", name)
	case last.Names[0].Name == "_":
		r.edits = append(r.edits, edit{last.Names[0].Pos(), last.Names[0].End(), name})
	default:
		return last.Names[0].Name
	}
	return name
}
