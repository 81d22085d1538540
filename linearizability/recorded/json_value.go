package recorded

import (
	"bytes"
	"maps"
	"slices"
)

// UnmarshalJSON implements json.Unmarshaler. An array becomes a vector, and an object a map.
func (v *value) UnmarshalJSON(b []byte) (err error) {
	*v, err = (&validJSON{rest: b}).value()
	return err
}

// validJSON converts text that package json has validated, in one pass. That package would copy the text of a collection for each
// collection around it, so a large string at a depth of 100 would take 100 times its size.
type validJSON struct{ rest []byte }

// peek skips what separates two tokens, and returns the first byte of the next.
func (j *validJSON) peek() byte {
	j.rest = bytes.TrimLeft(j.rest, jsonSpace+":")
	return j.rest[0]
}

// take consumes the next n bytes.
func (j *validJSON) take(n int) []byte {
	taken := j.rest[:n]
	j.rest = j.rest[n:]
	return taken
}

func (j *validJSON) value() (value, error) {
	switch j.peek() {
	case '"':
		return j.text()
	case '[':
		return j.array()
	case '{':
		return j.object()
	}

	length := bytes.IndexAny(j.rest, jsonSpace+"]}")
	if length < 0 {
		length = len(j.rest)
	}
	word := string(j.take(length))
	if word == "null" {
		return value{}, nil
	}
	return atom(canonicalNumber(word)), nil
}

func (j *validJSON) text() (value, error) {
	end := 1
	for ; j.rest[end] != '"'; end++ {
		if j.rest[end] == '\\' {
			end++
		}
	}
	content, err := unquote(j.take(end + 1))
	return value{kind: kindString, text: content}, err
}

func (j *validJSON) array() (value, error) {
	all := value{kind: kindSequence}
	j.take(1)
	for j.peek() != ']' {
		item, err := j.value()
		if err != nil {
			return value{}, err
		}
		all.items = append(all.items, item)
	}
	j.take(1)
	return all, nil
}

// object keeps the last value of a name that is repeated, as package json does.
func (j *validJSON) object() (value, error) {
	fields := map[string]value{}
	j.take(1)
	for j.peek() != '}' {
		name, err := j.text()
		if err != nil {
			return value{}, err
		}
		fields[name.text], err = j.value()
		if err != nil {
			return value{}, err
		}
	}
	j.take(1)

	all := value{kind: kindMap}
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		all.items = append(all.items, value{kind: kindString, text: name}, fields[name])
	}
	return all, nil
}
