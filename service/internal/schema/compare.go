package schema

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
)

// Changes are the differences between two builds that need attention. Each names its field and says what to do.
type Changes struct {
	// Losses would lose or change some values of the old types, perhaps without any error.
	Losses []string
	// Unproven has those of the losses that concern a field in the state which a marshaller may never have written.
	Unproven []string
	// Risks are safe only for some data, or only if the builds never run together.
	Risks []string
	// Commands has those of the risks that concern which commands exist.
	Commands []string

	lossyCommands map[string]bool
	// changedTexts has the earlier shapes of the state's types that read JSON, by their new names.
	changedTexts map[string][]*Shape
}

// Err returns the losses as an error, or nil.
func (c Changes) Err() error {
	if len(c.Losses) == 0 {
		return nil
	}
	return errors.New(strings.Join(c.Losses, "\n"))
}

// The ways forward.
const (
	StateAdvice    = "keep the field as it was, add one of the new type, and move the data in Upgrade"
	argumentAdvice = "keep it as it was, and add a field or a command for the new form"
	// DependencyAdvice is for a change to the private fields of another module.
	DependencyAdvice = "go back to the earlier version of that module, move the data to plain fields in Upgrade, and " +
		"keep the module's type only in a field tagged `json:\"-\"` that Service.Rebuild fills"
)

// Compare returns what endangers the data of the old build if the next one takes it over.
func Compare(old, next *Schema) Changes {
	c := Changes{lossyCommands: map[string]bool{}, changedTexts: map[string][]*Shape{}}
	if old.State != nil && next.State != nil {
		w := walk{Changes: &c, old: old.State, next: next.State, seen: map[[2]string]bool{}}
		w.compare("state", old.State.Root, next.State.Root)
	}
	if old.OwnCodec != next.OwnCodec {
		c.risk("Service.Codec has changed, so each build must be able to decode the other's arguments")
	}

	for _, name := range slices.Sorted(maps.Keys(old.Commands)) {
		was := old.Commands[name]
		is, ok := next.Commands[name]
		if !ok {
			c.command("the new build lacks the command %q, so a replica halts if its log has it; keep it, and let it "+
				"return an error", name)
			continue
		}
		if is.Since > max(was.Since, 1) {
			c.command("the command %q has gained Since(%d), so a replica halts if its log has an earlier call; remove Since",
				name, is.Since)
		}
		losses := len(c.Losses)
		w := walk{Changes: &c, old: &was.Argument, next: &is.Argument, argument: true, seen: map[[2]string]bool{}}
		w.sameVersion = old.Version == next.Version
		w.compare(fmt.Sprintf("the command %q: argument", name), was.Argument.Root, is.Argument.Root)
		c.lossyCommands[name] = len(c.Losses) > losses
	}

	for _, name := range slices.Sorted(maps.Keys(next.Commands)) {
		if _, ok := old.Commands[name]; !ok && next.Commands[name].Since <= old.Version {
			c.command("the old build lacks the command %q, so replicas refuse it while a member may run that build; add "+
				"it with Since(%d), and give the service that Version", name, old.Version+1)
		}
	}
	return c
}

func (c *Changes) loss(format string, args ...any) {
	c.Losses = append(c.Losses, fmt.Sprintf(format, args...))
}

func (c *Changes) risk(format string, args ...any) {
	c.Risks = append(c.Risks, fmt.Sprintf(format, args...))
}

func (c *Changes) command(format string, args ...any) {
	c.risk(format, args...)
	c.Commands = append(c.Commands, fmt.Sprintf(format, args...))
}

// walk compares two shapes.
type walk struct {
	*Changes
	old, next   *Shape
	argument    bool               // or a part of the state that is stored as JSON
	marshalled  bool               // it is such a part
	sameVersion bool               // no version keeps the builds from reading each other's commands
	seen        map[[2]string]bool // pairs of composite types
}

func (w *walk) compare(path, oldName, nextName string) {
	was := w.old.lookUp(oldName)
	is := w.next.lookUp(nextName)
	if is.Elem != "" || is.Fields != nil || is.Held != nil {
		if w.seen[[2]string{oldName, nextName}] {
			return
		}
		w.seen[[2]string{oldName, nextName}] = true
	}
	change := fmt.Sprintf("%s has changed from %s to %s", path, label(oldName, was), label(nextName, is))

	if !reflect.DeepEqual(was.JSON, is.JSON) {
		stored := cmp.Or(was.JSON, &Shape{Root: oldName, Types: w.old.Types})
		w.changedTexts[nextName] = append(w.changedTexts[nextName], stored)
	}
	if was.JSON != nil && is.JSON != nil {
		inner := walk{Changes: w.Changes, old: was.JSON, next: is.JSON, argument: true, marshalled: true, seen: map[[2]string]bool{}}
		inner.compare(path, was.JSON.Root, is.JSON.Root)
		return
	}
	if (was.Kind == Opaque || is.Kind == Opaque) && was.Fields != nil && is.Fields != nil {
		w.compareFields(path, was.Fields, is.Fields)
	} else if was.Held != nil || is.Held != nil {
		w.compareHeld(path, viewOf(w.old, oldName, false), viewOf(w.next, nextName, false))
	}

	switch {
	case was.Kind == "struct" && is.Kind == "struct":
		w.compareFields(path, was.Fields, is.Fields)
	case was.Kind == "map" && is.Kind == "map":
		w.compare(path+"[key]", was.Key, is.Key)
		w.compare(path+"[]", was.Elem, is.Elem)
	case was.Kind == "ptr" && is.Kind == "ptr":
		w.compare(path, was.Elem, is.Elem)
	case w.argument && ((was.Kind == "float32" && is.Kind == "float64") || (was.Kind == "array" && is.Elem != "" && is.Length != was.Length)):
		w.loss("%s, so a replay would keep what the earlier build has rounded or cut; %s", change, argumentAdvice)
	case holdsList(is, was):
		w.compare(path+"[]", was.Elem, is.Elem)
	case is.Kind == "ptr" && (w.argument || was.Kind == "struct"): // elsewhere, a snapshot has one encoding for 0 and nil
		w.risk("%s, so a replay makes it nil where it has never been set", change)
		w.compare(path, oldName, is.Elem)
	case was.Kind == is.Kind && is.Elem == "" && (is.Kind != Opaque || unqualified(oldName) == unqualified(nextName)):
	case holdsNumber(is.Kind, was.Kind):
		if w.argument && !holdsNumber(was.Kind, is.Kind) {
			w.risk("%s, so replicas refuse a value that fits only the new type during the upgrade", change)
		}
	case w.argument && is.Kind == "interface" && (was.Kind == "string" || was.Kind == "bool"):
		w.risk("%s, so replicas refuse a value that fits only the new type during the upgrade", change)
	case !w.argument && was.Kind == "struct" && is.Kind == Opaque:
		w.risk("%s; if it has methods in both directions, snapshots keep only what those write, and a replica halts at "+
			"a stored value that they would change", change)
	case is.Kind == Opaque && was.Kind != "ptr", was.Kind == Opaque && (is.Kind == "string" || is.Kind == "struct"):
		w.risk("%s, so a replica halts at a value that only the other build can decode", change)
	case w.argument:
		w.loss("%s, which does not keep every value; %s", change, argumentAdvice)
	default:
		w.loss("%s, which does not keep every value; %s", change, StateAdvice)
	}
}

func (w *walk) compareFields(path string, old, next []Field) {
	// A struct may begin or cease to embed a dependency's type, which is like adding or removing a field.
	for _, f := range old {
		if f.PrivateTo == "" {
			continue
		}
		was := privateFields(w.old, old, f.PrivateTo)
		is := privateFields(w.next, next, f.PrivateTo)
		if is != "" && is != was {
			w.loss("%s holds private fields of %s, which have changed from {%s} to {%s}; %s", path, f.PrivateTo, was, is,
				DependencyAdvice)
			return
		}
	}

	// Fields match as they do in JSON: by their exact name, or else without regard to case.
	unmatched := slices.Clone(next)
	for _, f := range old {
		i := slices.IndexFunc(unmatched, func(g Field) bool { return g.Name == f.Name })
		if i < 0 {
			i = slices.IndexFunc(unmatched, func(g Field) bool {
				return strings.EqualFold(g.Name, f.Name) && !slices.ContainsFunc(old, func(h Field) bool { return h.Name == g.Name })
			})
		}

		switch {
		case i >= 0:
			if now := unmatched[i].GoName; f.GoName != "" && now != "" && now != f.GoName {
				w.loss("%s.%s is now called %s in Go, and Service.Codec may ignore json tags; keep its name", path,
					f.GoName, now)
			}
			w.compare(path+"."+f.Name, f.Type, unmatched[i].Type)
			unmatched = slices.Delete(unmatched, i, i+1)
		case w.argument:
			w.loss("%s.%s is gone, so its stored values would be lost; keep the field, and give a renamed one its old "+
				"name in a json tag", path, f.Name)
			if w.marshalled {
				w.Unproven = append(w.Unproven, w.Losses[len(w.Losses)-1])
			}
		default:
			w.risk("%s.%s is gone, so a snapshot that has data in it is refused; give a renamed field its old name in "+
				"a json tag", path, f.Name)
		}
	}

	if w.sameVersion {
		for _, f := range unmatched {
			w.risk("%s.%s is new, so replicas may refuse a call that sets it during the upgrade; raise Version, and set "+
				"and use it only from that version on", path, f.Name)
		}
	}
}

// privateFields lists the fields that are private to a package, with their kinds.
func privateFields(s *Shape, fields []Field, pkg string) string {
	var list []string
	for _, f := range fields {
		if f.PrivateTo == pkg {
			list = append(list, f.Name+" "+s.lookUp(f.Type).Kind)
		}
	}
	slices.Sort(list)
	return strings.Join(list, "; ")
}

// label names a type, with the kind of a defined one, which may change while its name stays.
func label(name string, t Type) string {
	if name == t.Kind || t.Elem != "" || t.Kind == Opaque {
		return name
	}
	return name + " (" + t.Kind + ")"
}

func unqualified(name string) string { return name[strings.LastIndex(name, ".")+1:] }

// holdsList reports whether both types are lists, and next can have the length of every old one.
func holdsList(next, old Type) bool {
	if next.Kind == "slice" {
		return old.Kind == "slice" || old.Kind == "array"
	}
	return next.Kind == "array" && old.Kind == "array" && next.Length >= old.Length
}

// number describes the values of a numeric kind.
type number struct {
	bits                int // of the largest magnitude up to which it has all integers
	negative, fractions bool
}

var numbers = map[string]number{
	"int8": {7, true, false}, "int16": {15, true, false}, "int32": {31, true, false}, "int64": {63, true, false},
	"uint8": {bits: 8}, "uint16": {bits: 16}, "uint32": {bits: 32}, "uint64": {bits: 64},
	"int": {63, true, false}, "uint": {bits: 64}, "uintptr": {bits: 64},
	"float32": {24, true, true}, "float64": {53, true, true},
}

// holdsNumber reports whether both kinds are numbers, and next has every value of old.
func holdsNumber(next, old string) bool {
	is := numbers[next]
	was := numbers[old]
	return was.bits > 0 && is.bits >= was.bits && (is.negative || !was.negative) && (is.fractions || !was.fractions)
}
