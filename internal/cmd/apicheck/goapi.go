package main

import (
	"fmt"
	"go/token"
	"go/types"
	"reflect"
	"regexp"
	"slices"
	"strings"
)

// goAPI describes the exported declarations of the public packages, and every type that they expose.
//
// A type keeps the name that the baseline has for it, wherever it is now declared, so moving or renaming a type and
// leaving an alias changes no fact. A public name is resolved through its alias. A type that users can reach but not
// name (an unexported type, or one in an internal package) is identified by where the released signatures mention it.
func goAPI(m *module, released []fact) surface {
	d := &describer{
		module: m, released: map[string]string{}, names: map[*types.TypeName]string{}, taken: map[string]bool{},
	}
	var items []string
	public := map[string]types.Object{}
	for _, p := range m.packages {
		for _, name := range p.types.Scope().Names() {
			if obj := p.types.Scope().Lookup(name); p.public() && obj.Exported() {
				items = append(items, p.dir+"."+name)
				public[p.dir+"."+name] = obj
			}
		}
	}
	for _, f := range released {
		d.released[f.item] = f.description
		if isDefinedType(f.description) && public[f.item] != nil {
			d.claim(public[f.item], f.item)
		}
	}

	// The first pass visits only released items, so that a new item cannot give a released type another name.
	d.bindOnly = true
	d.describeAll(items, public)
	d.bindOnly, d.surface = false, surface{}

	// A new type is named by its declaration if that is public, and otherwise by its first public alias.
	for _, alias := range []bool{false, true} {
		for _, item := range items {
			if obj, ok := public[item].(*types.TypeName); ok && obj.IsAlias() == alias {
				d.claim(obj, item)
			}
		}
	}
	d.describeAll(items, public)
	return d.surface
}

func isDefinedType(description string) bool {
	return strings.HasPrefix(description, "type") && !strings.HasPrefix(description, "type = ")
}

type describer struct {
	*module
	surface
	released map[string]string // descriptions by item

	names map[*types.TypeName]string // canonical names of the module's types
	named []*types.TypeName          // the keys of names, in order of insertion
	taken map[string]bool            // the values of names

	bindOnly bool     // only match types to released names; the facts are discarded
	expected []string // the type names that remain in the released description of the current item
}

// claim makes name the canonical name of the type that obj declares or aliases, unless that type has one.
func (d *describer) claim(obj types.Object, name string) {
	named, ok := types.Unalias(obj.Type()).(*types.Named)
	if _, isType := obj.(*types.TypeName); !isType || !ok || named.Obj().Pkg() == nil || named.TypeArgs().Len() > 0 {
		return
	}
	if _, inModule := d.relative(named.Obj().Pkg()); inModule && d.names[named.Obj()] == "" && !d.taken[name] {
		d.names[named.Obj()], d.taken[name] = name, true
		d.named = append(d.named, named.Obj())
	}
}

func (d *describer) describeAll(items []string, objects map[string]types.Object) {
	for _, item := range items {
		d.begin(item)
		switch obj := objects[item].(type) {
		case *types.Const:
			d.add(item, "const "+d.typeString(obj.Type())+" = "+obj.Val().ExactString())
		case *types.Var:
			d.add(item, "var "+d.typeString(obj.Type()))
		case *types.Func:
			d.add(item, "func"+d.signature(obj.Signature()))
		case *types.TypeName:
			if named, ok := types.Unalias(obj.Type()).(*types.Named); !ok || d.names[named.Obj()] != item {
				d.add(item, "type = "+d.typeString(obj.Type()))
			}
		}
	}
	for i := 0; i < len(d.named); i++ { // Describing a type may append others.
		d.describeType(d.names[d.named[i]], d.named[i].Type().(*types.Named))
	}
}

// qualifiedName matches a type name in a description, such as "core/ids.Term".
var qualifiedName = regexp.MustCompile(`\w[\w./-]*\.\w+`)

// begin must be called before the types of an item are formatted, from left to right.
func (d *describer) begin(item string) {
	d.expected = qualifiedName.FindAllString(d.released[item], -1)
}

func (d *describer) describeType(name string, t *types.Named) {
	d.begin(name)
	prefix := "type" + d.typeParams(t.TypeParams()) + " "
	switch u := t.Underlying().(type) {
	case *types.Struct:
		if types.Comparable(t) {
			d.add(name, prefix+"struct, comparable")
			d.imply(name, prefix+"struct")
		} else {
			d.add(name, prefix+"struct")
		}
		d.describeFields(name, t, u, map[*types.Struct]bool{})
	case *types.Interface:
		// The list of methods is part of the fact, because a new method breaks the users' implementations.
		d.add(name, prefix+d.interfaceString(u, false))
	default:
		d.add(name, prefix+d.typeString(u))
	}
	valueMethods, all := types.NewMethodSet(t), types.NewMethodSet(types.NewPointer(t))
	if types.IsInterface(t) {
		all = valueMethods
	}
	for method := range all.Methods() {
		if obj := method.Obj(); obj.Exported() {
			item := name + "." + obj.Name()
			d.begin(item)
			signature := d.signature(method.Type().(*types.Signature))
			if valueMethods.Lookup(obj.Pkg(), obj.Name()) != nil {
				d.add(item, "method"+signature)
				d.imply(item, "pointer method"+signature)
			} else {
				d.add(item, "pointer method"+signature)
			}
		}
	}
}

// describeFields describes the fields of s that can be selected on a value of type outer. s is the underlying type of
// outer, or is embedded in it. Promoted fields are marked, because composite literals cannot set them.
func (d *describer) describeFields(name string, outer *types.Named, s *types.Struct, seen map[*types.Struct]bool) {
	seen[s] = true
	for i := range s.NumFields() {
		field := s.Field(i)
		if selected, _, _ := types.LookupFieldOrMethod(outer, true, nil, field.Name()); selected == field {
			item := name + "." + field.Name()
			d.begin(item)
			description := "field " + d.typeString(field.Type()) + jsonTag(s.Tag(i))
			if field.Embedded() {
				description = "embedded " + description
			}
			if s == outer.Underlying() {
				d.add(item, description)
				d.imply(item, "promoted "+description)
			} else {
				d.add(item, "promoted "+description)
			}
		}
		if inner, ok := dereference(field.Type()).Underlying().(*types.Struct); ok && field.Embedded() && !seen[inner] {
			d.describeFields(name, outer, inner, seen)
		}
	}
}

func jsonTag(tag string) string {
	if value, ok := reflect.StructTag(tag).Lookup("json"); ok {
		return fmt.Sprintf(" json:%q", value)
	}
	return ""
}

func dereference(t types.Type) types.Type {
	if p, ok := t.Underlying().(*types.Pointer); ok {
		return p.Elem()
	}
	return t
}

// typeString formats t with canonical names, without aliases and without the names of parameters.
func (d *describer) typeString(t types.Type) string {
	switch t := types.Unalias(t).(type) {
	case *types.Basic:
		if t.Kind() == types.Byte {
			return "byte"
		}
		return types.Typ[t.Kind()].Name()
	case *types.Pointer:
		return "*" + d.typeString(t.Elem())
	case *types.Slice:
		return "[]" + d.typeString(t.Elem())
	case *types.Array:
		return fmt.Sprintf("[%d]%s", t.Len(), d.typeString(t.Elem()))
	case *types.Map:
		return "map[" + d.typeString(t.Key()) + "]" + d.typeString(t.Elem())
	case *types.Chan:
		keyword := [...]string{types.SendRecv: "chan ", types.SendOnly: "chan<- ", types.RecvOnly: "<-chan "}[t.Dir()]
		return keyword + d.typeString(t.Elem())
	case *types.Signature:
		return "func" + d.signature(t)
	case *types.TypeParam:
		return fmt.Sprintf("$%d", t.Index())
	case *types.Interface:
		return d.interfaceString(t, true)
	case *types.Union:
		var terms []string
		for term := range t.Terms() {
			text := d.typeString(term.Type())
			if term.Tilde() {
				text = "~" + text
			}
			terms = append(terms, text)
		}
		return strings.Join(terms, " | ")
	case *types.Struct:
		var fields []string
		for i := range t.NumFields() {
			fields = append(fields, t.Field(i).Name()+" "+d.typeString(t.Field(i).Type())+jsonTag(t.Tag(i)))
		}
		return "struct{" + strings.Join(fields, "; ") + "}"
	case *types.Named:
		name := d.typeName(t.Obj())
		var args []string
		for arg := range t.TypeArgs().Types() {
			args = append(args, d.typeString(arg))
		}
		if len(args) > 0 {
			name += "[" + strings.Join(args, ", ") + "]"
		}
		return name
	default:
		panic(fmt.Sprintf("unexpected type %T", t))
	}
}

// typeName returns the canonical name of a type, and assigns one if this is the first mention of the type.
func (d *describer) typeName(obj *types.TypeName) string {
	if obj.Pkg() == nil {
		return obj.Name()
	}
	if len(d.expected) > 0 {
		expected := d.expected[0]
		d.expected = d.expected[1:]
		if isDefinedType(d.released[expected]) && !isPublicName(expected) {
			d.claim(obj, expected)
		}
	}
	dir, inModule := d.relative(obj.Pkg())
	name := dir + "." + obj.Name()
	if !inModule {
		return name
	}
	if !d.bindOnly {
		for d.taken[name] { // Another type has kept this name from an earlier release.
			name += "_"
		}
		d.claim(obj, name)
	}
	return d.names[obj]
}

// isPublicName reports whether another module can refer to a qualified name.
func isPublicName(name string) bool {
	dot := strings.LastIndex(name, ".")
	return token.IsExported(name[dot+1:]) && !slices.Contains(strings.Split(name[:dot], "/"), "internal")
}

func (d *describer) interfaceString(t *types.Interface, withSignatures bool) string {
	var elements []string
	for method := range t.Methods() {
		switch {
		case !method.Exported():
			elements = append(elements, "unexported method")
		case withSignatures:
			elements = append(elements, method.Name()+d.signature(method.Signature()))
		default:
			elements = append(elements, method.Name())
		}
	}
	if !t.IsMethodSet() { // It is a constraint.
		for embedded := range t.EmbeddedTypes() {
			elements = append(elements, d.typeString(embedded))
		}
	}
	return "interface{" + strings.Join(slices.Compact(elements), "; ") + "}"
}

func (d *describer) typeParams(list *types.TypeParamList) string {
	if list.Len() == 0 {
		return ""
	}
	var params []string
	for param := range list.TypeParams() {
		params = append(params, d.typeString(param)+" "+d.typeString(param.Constraint()))
	}
	return "[" + strings.Join(params, ", ") + "]"
}

func (d *describer) signature(s *types.Signature) string {
	list := func(tuple *types.Tuple) (out []string) {
		for v := range tuple.Variables() {
			out = append(out, d.typeString(v.Type()))
		}
		return out
	}
	text := d.typeParams(s.TypeParams())
	params := list(s.Params())
	if last := len(params) - 1; s.Variadic() {
		params[last] = "..." + strings.TrimPrefix(params[last], "[]")
	}
	text += "(" + strings.Join(params, ", ") + ")"
	switch results := list(s.Results()); len(results) {
	case 0:
		return text
	case 1:
		return text + " " + results[0]
	default:
		return text + " (" + strings.Join(results, ", ") + ")"
	}
}
