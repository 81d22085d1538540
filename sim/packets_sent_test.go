package sim

import (
	"reflect"
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
)

// eachField calls use for every number, flag and string that v contains. It gives each slice one element.
func eachField(v reflect.Value, path string, use func(path string, v reflect.Value)) {
	switch v.Kind() {
	case reflect.Struct:
		for field, value := range v.Fields() {
			eachField(value, path+"."+field.Name, use)
		}
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		eachField(v.Elem(), path, use)
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		eachField(v.Index(0), path, use)
	case reflect.Array:
		eachField(v.Index(0), path, use)
	default:
		use(path, v)
	}
}

// The comparison covers every field of a message, including any that is added later.
func TestEveryFieldOfAMessageIsCompared(t *testing.T) {
	changed := func(name string) (m *core.Message, paths []string) {
		m = new(core.Message)
		eachField(reflect.ValueOf(m).Elem(), "Message", func(path string, v reflect.Value) {
			paths = append(paths, path)
			switch {
			case path != name:
			case v.CanUint():
				v.SetUint(1)
			case v.Kind() == reflect.Bool:
				v.SetBool(true)
			default:
				v.SetString("x")
			}
		})
		return m, paths
	}
	plain, paths := changed("")
	for _, path := range paths {
		var p packet
		m, _ := changed(path)
		p.keep(m)
		if !p.sent.equals(m) || p.sent.equals(plain) {
			t.Errorf("%s is not kept, or not compared", path)
		}
	}
}

// A message that is decoded differently from how it was sent fails the run.
func TestDecodedMessageIsCompared(t *testing.T) {
	w, _ := quietWorld(t, 1, nil)
	for end := w.now + 1e9; w.failure == nil && w.now < end; w.runUntil(w.now + 1e5) {
		for i := range w.packets.slots {
			if sent := w.packets.slots[i].sent; sent != nil {
				sent.AppendEntries.Sent++
			}
		}
	}
	if w.failure == nil || w.failure.Property != propertyCodec.Name {
		t.Errorf("failure: %+v", w.failure)
	}
}
