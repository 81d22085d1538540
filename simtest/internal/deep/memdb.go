package deep

import "reflect"

// go-memdb keeps a radix tree behind an unsafe.Pointer. The tree has one entry for each index of each table, which is
// again a radix tree. A read transaction has a typed pointer to it, so no pointer needs to be converted. A version of
// the library with another shape is walked like any struct, and its unsafe.Pointer is then reported.

// isMemDB reports whether t has the method Txn(bool), whose result holds a radix tree in the field rootTxn.
func isMemDB(t reflect.Type) bool {
	m, ok := reflect.PointerTo(t).MethodByName("Txn")
	if !ok || m.Type.NumIn() != 2 || m.Type.In(1).Kind() != reflect.Bool || m.Type.NumOut() != 1 {
		return false
	}
	txn := m.Type.Out(0)
	if txn.Kind() != reflect.Pointer || txn.Elem().Kind() != reflect.Struct {
		return false
	}
	root, ok := txn.Elem().FieldByName("rootTxn")
	return ok && isRadix(root.Type)
}

func walkMemDB(w *walker, v reflect.Value) (uint64, *Node) {
	if v.IsZero() {
		return w.table(nil)
	}
	txn := v.Addr().MethodByName("Txn").Call([]reflect.Value{reflect.ValueOf(false)})[0]
	return w.radix(readable(txn.Elem().FieldByName("rootTxn")))
}

// isRadix reports whether t has the method Root, whose result has the method Walk(func(key []byte, value T) bool).
func isRadix(t reflect.Type) bool {
	root, ok := t.MethodByName("Root")
	if !ok || root.Type.NumIn() != 1 || root.Type.NumOut() != 1 {
		return false
	}
	walk, ok := root.Type.Out(0).MethodByName("Walk")
	if !ok || walk.Type.NumIn() != 2 {
		return false
	}
	each := walk.Type.In(1)
	return each.Kind() == reflect.Func && each.NumIn() == 2 && each.NumOut() == 1 && each.Out(0) == reflect.TypeFor[bool]()
}

// radix walks a radix tree as a map.
func (w *walker) radix(tree reflect.Value) (uint64, *Node) {
	var pairs []pair
	if root := tree.MethodByName("Root").Call(nil)[0]; !root.IsZero() {
		walk := root.MethodByName("Walk")
		walk.Call([]reflect.Value{reflect.MakeFunc(walk.Type().In(0), func(args []reflect.Value) []reflect.Value {
			pairs = append(pairs, pair{key: args[0], value: args[1]})
			return []reflect.Value{reflect.ValueOf(false)}
		})})
	}
	return w.table(pairs)
}
