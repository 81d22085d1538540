package recorded

import (
	"fmt"
	"strings"
	"testing"
)

// inTurn returns Jepsen's events for operations that do not overlap. Each has a function, a value and an answer.
func inTurn(ops ...[3]string) string {
	var text strings.Builder
	for _, op := range ops {
		fmt.Fprintf(&text, "{:process 0 :type :invoke :f :%s :value %s}\n", op[0], op[1])
		fmt.Fprintf(&text, "{:process 0 :type :ok :f :%s :value %s}\n", op[0], op[2])
	}
	return text.String()
}

func TestOtherWorkloads(t *testing.T) {
	write := func(v string) [3]string { return [3]string{"write", v, v} }
	add := func(v string) [3]string { return [3]string{"append", v, v} }
	read := func(v string) [3]string { return [3]string{"read", "nil", v} }
	const refused = "the reads return collections of the written values"

	for name, tt := range map[string]struct{ text, want string }{
		"list":    {inTurn(read("[]"), add("1"), add("2"), read("[1 2]")), "line 8: " + refused},
		"version": {inTurn(read("nil"), write("7"), read("[1 7]")), "line 6: " + refused},
		"set with keys": {
			inTurn(write("[0 1]"), write("[0 2]"), [3]string{"read", "[0 nil]", "[0 #{1 2}]"}),
			"line 6: " + refused,
		},
		"list in JSON": {`{"call":1,"return":2,"op":"append","value":"a"}
			{"call":3,"return":4,"op":"append","value":"b"}
			{"call":5,"return":6,"op":"read","value":["a","b"]}`, "line 3: " + refused},

		"register of lists":    {inTurn(write("1"), write("[1 2]"), read("[1 2]")), "ok"},
		"list stored by a cas": {inTurn(write("1"), [3]string{"cas", "[1 [1]]", "nil"}, read("[1]")), "ok"},
		"text with brackets":   {inTurn(add(`"["`), add("1"), add(`"]"`), read(`"[1]"`)), "ok"},
		"one garbled answer":   {inTurn(write("1"), read("1"), write("2"), read("[1 2]")), "illegal [7 8]"},
		"unrelated list":       {inTurn(write("1"), read("[2]")), "illegal [3 4]"},
	} {
		got := judge(t, tt.text)
		if !strings.HasPrefix(got, tt.want) {
			t.Errorf("%s: %s\nwant %s", name, got, tt.want)
		}
	}
}

// A cas that is answered with false must not count as a success, unless false is one of its values.
func TestCompareAndSetAnsweredWithFalse(t *testing.T) {
	const refused = "line 2: the :cas was answered with false; record a failed comparison as :fail"
	for _, tt := range []struct{ value, answer, want string }{
		{"[nil 1]", "false", refused},
		{"[:k [nil 1]]", "[:k false]", refused},
		{"[nil 1]", "true", "ok"},
		{"[nil false]", "false", "ok"},
		{"[nil false]", "[nil false]", "ok"},
	} {
		got := judge(t, inTurn([3]string{"cas", tt.value, tt.answer}))
		if got != tt.want {
			t.Errorf("%s answered with %s: %s\nwant %s", tt.value, tt.answer, got, tt.want)
		}
	}
}
