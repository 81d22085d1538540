package stablejson

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
)

// CheckFit returns an error that names a field if encoding/json would round a number or shorten a list, as it does
// silently, when it decodes text into a t.
func CheckFit(text []byte, t reflect.Type) error {
	in := json.NewDecoder(bytes.NewReader(text))
	in.UseNumber()
	var tree any
	if err := in.Decode(&tree); err != nil {
		return err
	}
	return checkFit(tree, t, t.String())
}

func checkFit(tree any, t reflect.Type, path string) error {
	t = dereference(t)
	if DecodesItself(t) || EncodesItself(t) {
		return nil
	}

	switch tree := tree.(type) {
	case json.Number:
		if (t.Kind() == reflect.Float32 || t.Kind() == reflect.Float64) && isRounded(string(tree), t.Bits()) {
			return fmt.Errorf("%s has a number that a %s would round", path, t)
		}
	case []any:
		if t.Kind() == reflect.Array && len(tree) > t.Len() {
			return fmt.Errorf("%s has %d elements, which do not fit a %s", path, len(tree), t)
		}
		if t.Kind() == reflect.Array || t.Kind() == reflect.Slice {
			for _, element := range tree {
				if err := checkFit(element, t.Elem(), path); err != nil {
					return err
				}
			}
		}
	case map[string]any:
		return checkObjectFit(tree, t, path)
	}
	return nil
}

func checkObjectFit(object map[string]any, t reflect.Type, path string) error {
	switch t.Kind() {
	case reflect.Map:
		for _, key := range slices.Sorted(maps.Keys(object)) {
			if err := checkFit(object[key], t.Elem(), path); err != nil {
				return err
			}
		}
	case reflect.Struct:
		for _, m := range Members(t) {
			if err := checkFit(object[m.Name], m.Type, path+"."+m.Path); err != nil {
				return err
			}
		}
	}
	return nil
}

// isRounded reports whether the nearest float has other significant digits than a number.
func isRounded(number string, bits int) bool {
	digits := func(text string) string {
		mantissa, _, _ := strings.Cut(strings.ToLower(text), "e")
		return strings.Trim(strings.Replace(mantissa, ".", "", 1), "-0")
	}
	x, err := strconv.ParseFloat(number, bits)
	return err != nil || digits(number) != digits(strconv.FormatFloat(x, 'e', -1, bits))
}
