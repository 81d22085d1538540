package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/constant"
	"go/types"
	"maps"
	"os/exec"
	"reflect"
	"slices"
	"strings"
)

// An object maps the field names of a JSON object to their kinds, such as "number". The kind is unknownKind, which
// the baseline omits, if the Go type does not determine it.
type object map[string]string

const unknownKind = "unknown"

func (o object) String() string {
	var fields []string
	for _, name := range slices.Sorted(maps.Keys(o)) {
		fields = append(fields, strings.TrimSuffix(name+" "+o[name], " "+unknownKind))
	}
	return "{" + strings.Join(fields, ", ") + "}"
}

func parseObject(description string) object {
	o := object{}
	for field := range strings.SplitSeq(strings.Trim(description, "{}"), ", ") {
		name, kind, _ := strings.Cut(field, " ")
		o[name] = cmp.Or(kind, unknownKind)
	}
	return o
}

// missingFields returns the fields of a released object that a current one lacks, or has with another kind.
func missingFields(current, released string) object {
	now, missing := parseObject(current), parseObject(released)
	maps.DeleteFunc(missing, func(name, kind string) bool {
		return now[name] == kind || now[name] == unknownKind || (now[name] != "" && kind == unknownKind)
	})
	return missing
}

// objectSurface returns an empty surface on which a released object holds if a current one has all its fields.
func objectSurface() surface {
	return surface{
		satisfies: func(current, released string) bool { return len(missingFields(current, released)) == 0 },
		explain: func(released fact, current []string) string {
			closest := slices.MinFunc(current, func(a, b string) int {
				return len(missingFields(a, released.description)) - len(missingFields(b, released.description))
			})
			return fmt.Sprintf("%s: the JSON fields %s were removed or changed\n\treleased: %s\n\tclosest:  %s",
				released.item, missingFields(closest, released.description), released.description, closest)
		},
	}
}

// jsonObjects describes the JSON objects of each top-level directory and each program: structs with JSON tags,
// exported or not, and map literals with constant keys that are passed to a function or returned. An object is
// identified by its fields alone, so its Go type may be renamed, moved, or replaced by one from another directory.
func jsonObjects(m *module) surface {
	s := objectSurface()
	for _, p := range m.packages {
		elements := strings.Split(p.dir, "/")
		owner := elements[0]
		if strings.HasPrefix(p.dir+"/", "internal/servicekit/node/") { // It serves the routes that kvserver shares with other services.
			owner = "kvserver"
		}
		if owner == "internal" {
			continue // Its objects are implied below for the directories that use them.
		}
		if owner == "cmd" && len(elements) > 1 {
			owner += "/" + elements[1]
		}
		used := map[*types.Struct]bool{}
		for expr, tv := range p.info.Types {
			collectTagged(tv.Type, used)
			if o := mapLiteral(p.info, expr); len(o) > 0 {
				s.imply(owner, o.String())
			}
			var operands []ast.Expr
			switch expr := expr.(type) {
			case *ast.StructType:
				if st := tv.Type.(*types.Struct); hasJSONTags(st) && len(structObject(st)) > 0 {
					s.add(owner, structObject(st).String())
				}
			case *ast.CallExpr:
				operands = expr.Args
			}
			addMapLiterals(&s, owner, p.info, operands)
		}
		for _, file := range p.files {
			for n := range ast.Preorder(file) {
				if ret, ok := n.(*ast.ReturnStmt); ok {
					addMapLiterals(&s, owner, p.info, ret.Results)
				}
			}
		}
		for st := range used {
			s.imply(owner, structObject(st).String())
		}
	}
	for _, facts := range [][]fact{s.facts, s.implied} { // Keep messages independent of the order of maps.
		slices.SortFunc(facts, func(a, b fact) int { return strings.Compare(a.description, b.description) })
	}
	return s
}

func addMapLiterals(s *surface, owner string, info *types.Info, exprs []ast.Expr) {
	for _, expr := range exprs {
		if o := mapLiteral(info, expr); len(o) > 0 {
			s.add(owner, o.String())
		}
	}
}

// collectTagged adds to found the structs with JSON tags that a value of type t is or contains.
func collectTagged(t types.Type, found map[*types.Struct]bool) {
	for range 8 { // The bound ends the descent into a type such as "type tree []tree".
		container, ok := t.Underlying().(interface{ Elem() types.Type })
		if !ok {
			break
		}
		t = container.Elem()
	}
	if st, ok := t.Underlying().(*types.Struct); ok && !found[st] && hasJSONTags(st) {
		found[st] = true
		for field := range st.Fields() {
			collectTagged(field.Type(), found)
		}
	}
}

func hasJSONTags(s *types.Struct) bool {
	for i := range s.NumFields() {
		if jsonTag(s.Tag(i)) != "" {
			return true
		}
	}
	return false
}

// structObject returns the object that encoding/json makes of a struct.
func structObject(s *types.Struct) object {
	o, promoted := object{}, object{}
	for i := range s.NumFields() {
		field, tag := s.Field(i), reflect.StructTag(s.Tag(i)).Get("json")
		name, options, _ := strings.Cut(tag, ",")
		inner, isStruct := dereference(field.Type()).Underlying().(*types.Struct)
		switch {
		case tag == "-":
		case field.Embedded() && isStruct && name == "":
			maps.Copy(promoted, structObject(inner))
		case !field.Exported():
		case slices.Contains(strings.Split(options, ","), "string"):
			o[cmp.Or(name, field.Name())] = "string"
		default:
			o[cmp.Or(name, field.Name())] = jsonKind(field.Type())
		}
	}
	maps.Copy(promoted, o)
	return promoted
}

// mapLiteral returns the object that encoding/json makes of expr, or nil unless expr is a map literal with constant
// string keys and values that can be encoded.
func mapLiteral(info *types.Info, expr ast.Expr) object {
	literal, ok := expr.(*ast.CompositeLit)
	if !ok {
		return nil
	}
	if _, ok := info.TypeOf(literal).Underlying().(*types.Map); !ok {
		return nil
	}
	o := object{}
	for _, element := range literal.Elts {
		pair := element.(*ast.KeyValueExpr)
		key, kind := info.Types[pair.Key].Value, jsonKind(info.TypeOf(pair.Value))
		if key == nil || key.Kind() != constant.String || kind == "" {
			return nil
		}
		o[constant.StringVal(key)] = kind
	}
	return o
}

// jsonKind returns the kind of JSON value that encodes t, or "" if t cannot be encoded.
func jsonKind(t types.Type) string {
	t = dereference(t)
	hasMethod := func(name string) bool {
		obj, _, _ := types.LookupFieldOrMethod(t, true, nil, name)
		return obj != nil
	}
	switch {
	case hasMethod("MarshalJSON"), types.IsInterface(t):
		return unknownKind
	case hasMethod("MarshalText"):
		return "string"
	}
	switch u := t.Underlying().(type) {
	case *types.Basic:
		switch {
		case u.Info()&types.IsBoolean != 0:
			return "boolean"
		case u.Info()&types.IsString != 0:
			return "string"
		case u.Info()&types.IsNumeric != 0:
			return "number"
		}
		return unknownKind
	case *types.Slice:
		if types.Identical(u.Elem(), types.Typ[types.Byte]) {
			return "string"
		}
		return "array"
	case *types.Array:
		return "array"
	case *types.Struct, *types.Map:
		return "object"
	}
	return ""
}

// traceSeeds is the number of seeds whose traces traceEvents reads.
const traceSeeds = 12

// traceEvents describes the events that simrun writes for the first seeds. Their encoder is not derived from struct
// tags, so jsonObjects cannot see their fields. The runs of these seeds do not change between releases.
func traceEvents(ctx context.Context, simrun string) (surface, error) {
	events := map[string]object{}
	for seed := 1; seed <= traceSeeds; seed++ {
		cmd := exec.CommandContext(ctx, simrun,
			"run", "--seed", fmt.Sprint(seed), "--until", "10000", "--trace", "--json", "--out", "")
		out, err := cmd.Output()
		if err != nil {
			return surface{}, fmt.Errorf("%v: %w", cmd.Args, err)
		}
		for line := range bytes.Lines(out) {
			var fields map[string]json.RawMessage
			if err := json.Unmarshal(line, &fields); err != nil {
				return surface{}, fmt.Errorf("%v: %w", cmd.Args, err)
			}
			if fields["kind"] == nil {
				continue
			}
			item := "event " + strings.Trim(string(fields["kind"]), `"`)
			if events[item] == nil {
				events[item] = object{}
			}
			for name := range fields {
				events[item][name] = unknownKind
			}
		}
	}
	s := objectSurface()
	for item, o := range events {
		s.add(item, o.String())
	}
	return s, nil
}
