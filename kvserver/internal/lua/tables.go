package lua

import (
	"iter"

	lua "github.com/yuin/gopher-lua"
)

func refuseChange(L *lua.LState) int {
	L.RaiseError("Attempt to modify a readonly table")
	return 0
}

// checkWritable raises an error if t is shared between scripts.
func (v *VM) checkWritable(L *lua.LState, t *lua.LTable) {
	if t == L.Env || t.Metatable == lua.LValue(v.readOnly) {
		refuseChange(L)
	}
}

func checkKey(L *lua.LState, key lua.LValue) {
	if n, isNumber := key.(lua.LNumber); key == lua.LNil {
		L.RaiseError("table index is nil")
	} else if isNumber && n != key {
		L.RaiseError("table index is NaN")
	}
}

// reserve prepares a write that adds or removes a key. In Lua the key takes a position even if it gets no value.
func (v *VM) reserve(L *lua.LState, t *lua.LTable, key lua.LValue, live bool) *layout {
	checkKey(L, key)
	l := v.layoutOf(t)
	v.place(l, key, live)
	return l
}

// store is rawset.
func (v *VM) store(L *lua.LState, t *lua.LTable, key, value lua.LValue) {
	v.checkWritable(L, t)
	if absent := t.RawGet(key) == lua.LNil; value == lua.LNil {
		v.reserve(L, t, key, false)
		if absent {
			return
		}
	} else if absent {
		v.grow(v.reserve(L, t, key, true), key)
	}
	if n, ok := value.(lua.LNumber); ok {
		value = n // the interpreter's own copy would keep a block of other numbers alive
	}
	t.RawSet(key, value)
}

// grow charges for a new key in the interpreter's table.
func (v *VM) grow(l *layout, key lua.LValue) {
	_, isString := key.(lua.LString)
	switch index := listIndex(key); {
	case index > 0 && index <= l.slots:
	case index > 0 && index < lua.MaxArrayIndex:
		slots := max(index, arrayBytes/slotBytes)
		v.charge(slotBytes * (slots - l.slots))
		l.slots = slots
	case isString && !l.strings:
		v.charge(hashBytes)
		l.strings = true
	case !isString && !l.objects:
		v.charge(smallBytes + slotBytes*len(l.nodes)) // this part starts out as large as the one for strings
		l.objects = true
	default:
		v.charge(entryBytes)
		l.entries++
	}
}

// appendTo adds a value to a list that a library is filling. The list needs no layout while the interpreter's array holds
// it without gaps.
func (v *VM) appendTo(L *lua.LState, t *lua.LTable, length int, value lua.LValue) {
	if value == lua.LNil || length+1 >= lua.MaxArrayIndex || v.layouts[t] != nil {
		v.store(L, t, lua.LNumber(length+1), value)
		return
	}
	v.charge(slotBytes)
	t.RawSetInt(length+1, value)
}

// fields returns the keys and values of t, in the order of pairs.
func (v *VM) fields(L *lua.LState, t *lua.LTable) iter.Seq2[lua.LValue, lua.LValue] {
	return func(yield func(key, value lua.LValue) bool) {
		for key, value := v.after(L, t, lua.LNil); key != lua.LNil && yield(key, value); key, value = v.after(L, t, key) {
			v.step(1)
		}
	}
}

func (v *VM) tableLibrary() map[string]lua.LGFunction {
	return map[string]lua.LGFunction{
		"concat": v.join, "insert": v.insert, "remove": v.remove, "sort": v.sort,
		"getn": func(L *lua.LState) int { return push(L, lua.LNumber(v.length(L.CheckTable(1)))) },
		"maxn": func(L *lua.LState) int {
			var highest lua.LNumber
			for key := range v.fields(L, L.CheckTable(1)) {
				if n, ok := key.(lua.LNumber); ok && n > highest {
					highest = n
				}
			}
			return push(L, highest)
		},
	}
}

func (v *VM) join(L *lua.LState) int {
	t, separator := L.CheckTable(1), ""
	if L.Get(2) != lua.LNil {
		separator = checkText(L, 2)
	}
	out := buffer{vm: v}
	for i, last := optionalInt(L, 3, 1), optionalInt(L, 4, v.length(t)); i <= last; i++ {
		v.step(1)
		text, ok := toText(element(t, i))
		if !ok {
			L.RaiseError("invalid value (%s) at index %d in table for 'concat'", element(t, i).Type(), i)
		}
		out.add(text)
		if i < last {
			out.add(separator)
		}
	}
	return push(L, out.value())
}

// shiftsAtOnce reports whether the interpreter's own Insert and Remove, which are much faster than a loop, would move
// exactly the elements from first to last, and leave the layout as it is.
func (v *VM) shiftsAtOnce(t *lua.LTable, first, last int) bool {
	if first < 1 || first >= last || last > v.layoutOf(t).array || last >= lua.MaxArrayIndex-1 || t.Len() != last {
		return false
	}
	v.step((last - first) / 16)
	return true
}

func (v *VM) insert(L *lua.LState) int {
	t := L.CheckTable(1)
	end := v.length(t) + 1
	position := end
	switch L.GetTop() {
	case 2:
	case 3:
		position = checkInt(L, 2)
	default:
		L.RaiseError("wrong number of arguments to 'insert'")
	}
	for i := end; i > position; i-- {
		v.step(1)
		v.store(L, t, lua.LNumber(i), element(t, i-1))
		if i == end && v.shiftsAtOnce(t, position, end) {
			t.Remove(end)
			t.Insert(position, L.Get(3))
			break
		}
	}
	v.store(L, t, lua.LNumber(position), L.Get(-1))
	return 0
}

func (v *VM) remove(L *lua.LState) int {
	t := L.CheckTable(1)
	last := v.length(t)
	position := optionalInt(L, 2, last)
	if position < 1 || position > last {
		return 0
	}
	if v.shiftsAtOnce(t, position, last) {
		return push(L, t.Remove(position))
	}
	L.Push(element(t, position))
	for i := position; i < last; i++ {
		v.step(1)
		v.store(L, t, lua.LNumber(i), element(t, i+1))
	}
	v.store(L, t, lua.LNumber(last), lua.LNil)
	return 1
}

func (v *VM) sort(L *lua.LState) int {
	s := sorter{vm: v, L: L, table: L.CheckTable(1), order: L.Get(2)}
	if s.order != lua.LNil {
		L.CheckFunction(2)
	}
	s.sort(1, v.length(s.table))
	return 0
}

// sorter is a quicksort that makes the same comparisons as Lua's. The sort is not stable, so any other would order equal
// elements differently.
type sorter struct {
	vm    *VM
	L     *lua.LState
	table *lua.LTable
	order lua.LValue
}

func (s *sorter) at(i int) lua.LValue { return element(s.table, i) }

func (s *sorter) less(a, b lua.LValue) bool {
	s.vm.step(1)
	if s.order == lua.LNil {
		return s.L.LessThan(a, b)
	}
	s.L.Call(push(s.L, s.order, a, b)-1, 1)
	defer s.L.Pop(1)
	return lua.LVAsBool(s.L.Get(-1))
}

// swap exchanges a, which was read at i, and b, which was read at j.
func (s *sorter) swap(i int, a lua.LValue, j int, b lua.LValue) {
	s.put(i, b)
	s.put(j, a)
}

func (s *sorter) put(i int, value lua.LValue) {
	if s.at(i) != lua.LNil && value != lua.LNil {
		s.table.RawSetInt(i, value)
	} else {
		s.vm.store(s.L, s.table, lua.LNumber(i), value)
	}
}

// arrange swaps two elements if the second is less than the first, and reports whether it has.
func (s *sorter) arrange(i, j int) bool {
	a, b := s.at(i), s.at(j)
	if !s.less(b, a) {
		return false
	}
	s.swap(i, a, j, b)
	return true
}

func (s *sorter) sort(low, high int) {
	for low < high {
		s.arrange(low, high)
		if high-low == 1 {
			return
		}
		middle := low + (high-low)/2
		if !s.arrange(low, middle) {
			s.arrange(middle, high)
		}
		if high-low == 2 {
			return
		}
		// Recursion takes the shorter side, which bounds its depth.
		if split := s.partition(low, middle, high); split-low < high-split {
			s.sort(low, split-1)
			low = split + 1
		} else {
			s.sort(split+1, high)
			high = split - 1
		}
	}
}

// partition splits the elements around the one at middle, and returns its new position.
func (s *sorter) partition(low, middle, high int) int {
	pivot := s.at(middle)
	s.swap(middle, pivot, high-1, s.at(high-1))
	for i, j := low+1, high-2; ; i, j = i+1, j-1 {
		a := s.at(i)
		for ; s.less(a, pivot); i, a = i+1, s.at(i+1) {
			s.check(i <= high)
		}
		b := s.at(j)
		for ; s.less(pivot, b); j, b = j-1, s.at(j-1) {
			s.check(j >= low)
		}
		if j < i {
			s.swap(high-1, s.at(high-1), i, s.at(i))
			return i
		}
		s.swap(i, a, j, b)
	}
}

func (s *sorter) check(inRange bool) {
	if !inRange {
		s.L.RaiseError("invalid order function for sorting")
	}
}
