package kv

import (
	"bytes"

	"github.com/google/btree"
)

// records holds a machine's keys in order, either in an in-memory tree or in an Engine. In the tree, a record's owner
// changes it in place.
//
// A change has two steps: replace, which is skipped for a record that may be changed in place, and then put, once the
// record is complete.
type records struct {
	tree         *btree.BTreeG[*record]
	lower, upper record         // search keys for the tree
	engine       *engineRecords // nil: the records are in tree
}

func newRecords() records { return records{tree: btree.NewG(treeDegree, recordLess)} }

func (s *records) len() int {
	if s.engine != nil {
		return s.engine.n
	}
	return s.tree.Len()
}

// get returns the record of key, or nil.
func (s *records) get(key []byte) *record {
	if s.engine != nil {
		return s.engine.get(key)
	}
	r, _ := s.tree.Get(s.lower.seek(key))
	return r
}

// add adds the record of a key that is not there yet.
func (s *records) add(r *record) {
	if s.engine == nil {
		s.tree.ReplaceOrInsert(r)
		return
	}
	s.engine.n++
	s.engine.put(r)
}

// replace puts w in place of the record with the same key, and returns the old record or nil. known is the old record,
// if the caller has it.
func (s *records) replace(w, known *record) *record {
	if s.engine == nil {
		old, _ := s.tree.ReplaceOrInsert(w)
		return old
	}
	if known == nil {
		known = s.engine.get(w.key)
	}
	if known == nil {
		s.engine.n++
	}
	return known
}

// put completes a change of w.
func (s *records) put(w *record) {
	if s.engine != nil {
		s.engine.put(w)
	}
}

// remove removes key, and returns its record, or nil.
func (s *records) remove(key []byte) *record {
	if s.engine != nil {
		return s.engine.remove(key)
	}
	old, _ := s.tree.Delete(s.lower.seek(key))
	return old
}

// ascend visits the records from from, inclusive, to end, exclusive; an empty end is no bound.
func (s *records) ascend(from, end []byte, visit btree.ItemIteratorG[*record]) {
	switch {
	case s.engine != nil:
		s.engine.ascend(from, end, visit)
	case len(end) == 0:
		s.tree.AscendGreaterOrEqual(s.lower.seek(from), visit)
	default:
		s.tree.AscendRange(s.lower.seek(from), s.upper.seek(end), visit)
	}
}

// descend visits the same records in descending order.
func (s *records) descend(from, end []byte, visit btree.ItemIteratorG[*record]) {
	if s.engine != nil {
		s.engine.descend(from, end, visit)
		return
	}
	within := func(r *record) bool {
		if bytes.Compare(r.key, from) < 0 {
			return false
		}
		if len(end) != 0 && bytes.Equal(r.key, end) {
			return true
		}
		return visit(r)
	}
	if len(end) == 0 {
		s.tree.Descend(within)
		return
	}
	s.tree.DescendLessOrEqual(s.upper.seek(end), within)
}

// failure returns why the records cannot be used any more.
func (s *records) failure() error {
	if s.engine == nil {
		return nil
	}
	return s.engine.err
}

// fail marks the records as unusable. It has no effect on an in-memory tree.
func (s *records) fail(err error) {
	if s.engine != nil {
		s.engine.note(err)
	}
}

// clone returns the records in a new tree. The records themselves are shared, so the caller must ensure that no machine
// owns them any more.
func (s *records) clone() records {
	if s.engine == nil {
		return records{tree: s.tree.Clone()}
	}
	c := newRecords()
	s.ascend(nil, nil, func(r *record) bool {
		c.tree.ReplaceOrInsert(r)
		return true
	})
	return c
}

// recordsView is a point-in-time view of records.
type recordsView struct {
	tree *btree.BTreeG[*record]
	view View // nil: the records are in tree
	n    int
	err  error
}

// view returns a view of the current records. As with clone, no machine may own them any more.
func (s *records) view() (v recordsView) {
	if s.engine == nil {
		return recordsView{tree: s.tree.Clone(), n: s.tree.Len()}
	}
	if v.err = s.engine.err; v.err == nil {
		v.n = s.engine.n
		v.view, v.err = s.engine.engine.View()
		s.engine.note(v.err)
	}
	return v
}

// ascend visits all records. Each is valid only during its call to visit.
func (v *recordsView) ascend(visit btree.ItemIteratorG[*record]) error {
	if v.err != nil {
		return v.err
	}
	if v.view == nil {
		v.tree.Ascend(visit)
		return nil
	}
	var damage error
	err := v.view.Ascend([]byte{engineKey}, []byte{engineKey + 1}, func(key, value []byte) bool {
		var r *record
		r, damage = decodeRecord(key[1:], value)
		return damage == nil && visit(r)
	})
	if err == nil {
		err = damage
	}
	return err
}

func (v *recordsView) close() error {
	if v.view == nil {
		return nil
	}
	return v.view.Close()
}
