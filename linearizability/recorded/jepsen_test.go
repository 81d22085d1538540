package recorded

import (
	"fmt"
	"strings"
	"testing"
)

// writeThenRead is a history in which one value is written and then another is read.
func writeThenRead(written, read string) string {
	return fmt.Sprintf(`{:process 0 :type :invoke :f :write :value %s} {:process 0 :type :ok :f :write}
		{:process 0 :type :invoke :f :read} {:process 0 :type :ok :f :read :value %s}`, written, read)
}

// The spellings in one row are the same value, and different rows are different values.
func TestEDNEquality(t *testing.T) {
	rows := [][]string{
		{"1", "+1", "1N", "#_2 1", "#_ #_ 2 3 1", "1 #_[2 #_3]", "1;2}\n"},
		{"-1", "-1N"}, {"0", "-0"}, {"1.0", "1.00", "1e0", "10E-1"}, {"1.5", "15e-1"}, {"1/2"}, {"1.0M"},
		{"18446744073709551616N", "18446744073709551616"}, {"18446744073709551617"},
		{"##Inf"}, {"##-Inf"}, {"[##NaN 1]"}, {"[##Inf 1]"}, {"true"}, {":a"}, {"a"}, {"+"}, {"a#_b"}, {"#'a/b"},
		{`\a`, `\u0061`, `\o141`}, {`\"`}, {`\]`}, {`\}`}, {`\;`}, {`\\`}, {`\,`}, {`\o`}, {`\u`}, {`\é`, `\u00e9`},
		{`\newline`, `\u000a`}, {`\space`}, {`[\a\b]`, `[\a \b]`},
		{`"x\ny"`, "\"x\ny\"", `"x\12y"`}, {`"x\r\n"`, "\"x\r\n\""}, {`"😀"`, `"\ud83d\uDE00"`}, {`"\ud83d"`}, {`"\ud83e"`},
		{`"\ufffd"`}, {`"x\\\""`}, {`"#_;"`}, {"\"\xff\""}, {"\"\xfe\""},
		{`#"a\d\""`}, {`#"a\w\""`},
		{"[1 2]", "(1 2)", "[1,2 #_3]", "^{:line 1} [1 2]", "^:a [1 2]"}, {"[2 1]"}, {"#{1 2}", "#{2 1}"}, {"[]", "()"}, {"#{}"}, {"{}"},
		{"{:a 1 :b 2}", "{:b 2, #_:c :a 1}", "#:x{:_/a 1 :_/b 2}"}, {`{":a" 1 :b 2}`}, {"{:x/a 1 :y/b 2}", "#:x{:a 1 :y/b 2}"},
		{"#x.A{:a 1 :b 2}", "#x.A {:b 2 :a 1}"}, {"#x.B{:a 1 :b 2}"}, {`#uuid "1"`}, {`#inst "1"`},
		{`#object[java.lang.Object 0x1f "java.lang.Object@1f"]`},
	}
	seen := map[string]string{}
	for i, row := range rows {
		v, err := (&edn{rest: row[0]}).value(0)
		if other, same := seen[v.plain()]; same || err != nil {
			t.Errorf("%s is taken for %s: %v", row[0], other, err)
		}
		seen[v.plain()] = row[0]
		for _, read := range row {
			if got := judge(t, writeThenRead(row[0], read)); got != "ok" {
				t.Errorf("%s is written and %s is read: %s", row[0], read, got)
			}
		}
		read := rows[(i+1)%len(rows)][0]
		if got := judge(t, writeThenRead(row[0], read)); !strings.HasPrefix(got, "illegal") {
			t.Errorf("%s is written and %s is read: %s", row[0], read, got)
		}
	}
}

func TestEDNStructure(t *testing.T) {
	const write, read = "{:process 1 :type :invoke :f :write :value 2}", `{:process 0 :type :invoke :f :read}
		{:process 0 :type :ok :f :read :value 2}`
	for text, want := range map[string]string{
		write + read:                           "ok",
		"#_" + write + read:                    "illegal [1 2]",
		"[#_ ; why\n" + write + read + " #_1]": "illegal [2 3]",
		"#_#_" + write + write + read:          "illegal [1 2]",
		"#_[" + write + write + "]" + read:     "illegal [1 2]",
		read + "#_":                            "line 2: invalid EDN: the text ends inside a value",
		read + "\n{:a [#_]}":                   `line 3: invalid EDN: unexpected "]"`,
		`{:a "b}`:                              "line 1: invalid EDN: the text ends inside a value",
		`{:a "\q"}`:                            `line 1: invalid EDN: unknown escape at "\\q"`,
		`{:a \qq}`:                             `line 1: invalid EDN: unknown character "\\qq"`,
		"{:a 1 :b}":                            `line 1: invalid EDN: a map ends with ":b", which has no value`,
		"{:a #<Foo bar>}":                      `line 1: invalid EDN: "#<Foo" is an object that Clojure cannot read either`,
		"{:type :ok :type :fail}":              `line 1: the map has the key ":type" twice`,
		"{:type :invoke :f :read}":             "line 1: the operation has no :process",
	} {
		if got := judge(t, text); got != want {
			t.Errorf("%s: %s\nwant %s", text, got, want)
		}
	}
	for _, opener := range []string{"[", "#a ", "^", "#_[", "#:a"} {
		if got := judge(t, "{:a "+strings.Repeat(opener, 10*depthMax)); !strings.HasPrefix(got, "line 1: invalid EDN") {
			t.Errorf("deeply nested %s: %s", opener, got)
		}
	}
}

// An :ok may omit the function and the key of its invocation, and may name the key of a file's only register.
func TestAnswerMatchesInvocation(t *testing.T) {
	const events = `{:process 0 :type :invoke :f :cas :value [nil 1] %s}
		{:process 0 :type :ok %s}
		{:process 0 :type :invoke :f :read %s}
		{:process 0 :type :ok :value 1 %s}`
	const otherKey = `line 4: the :read on the key %q was answered for another key or with a version, %q`
	for _, tt := range []struct{ cas, casOK, read, readOK, want string }{
		{"", "", "", "", "ok"},
		{"", ":f :cas", "", ":f :get", "ok"},
		{"", ":f :read :value 7", "", "", "line 2: process 0 has a :cas in flight, but this answers a :read"},
		{"", ":key a", "", ":key a", "ok"},
		{"", ":key a", "", ":f :read :key b", fmt.Sprintf(otherKey, "a", "b")},
		{":key a", "", "", ":f :read :key a", fmt.Sprintf(otherKey, "", "a")},
		{"", ":key a", ":key a", "", `line 3: this invocation has a key, but an earlier one for the key "a" has none`},
	} {
		text := fmt.Sprintf(events, tt.cas, tt.casOK, tt.read, tt.readOK)
		if got := judge(t, text); got != tt.want {
			t.Errorf("%s: %s\nwant %s", text, got, tt.want)
		}
	}
}

// Every layout of Jepsen's log gives the same operations, whatever the other lines and the error texts hold.
func TestJepsenLogs(t *testing.T) {
	for _, prefix := range []string{
		"",
		"INFO  jepsen.util - ",
		"2026-07-01 10:00:00,000{GMT}\tINFO\t[jepsen worker 0] jepsen.util: ",
		"2026-07-01 10:00:00,000{GMT}\tINFO\t[jepsen worker 0] jepsen.print: ",
		"INFO [2026-07-01 10:00:00,000] jepsen worker 0 - jepsen.print ",
		"[jepsen worker 0] INFO jepsen.print - ",
	} {
		var log strings.Builder
		for _, line := range []string{
			"Running a test",
			"0\t:invoke\t:write\t1",
			":nemesis\t:info\t:kill\t\"jepsen.print: 0 :ok :write 7\"",
			"0\t:fail\t:write\t1\t\"at jepsen.util: 5 :ok :read 1",
			"1\t:invoke\t:read\tnil",
			"1\t:ok\t:read\t1",
		} {
			log.WriteString(prefix + line + "\r\n")
		}
		if got, want := judge(t, log.String()), "illegal [5 6]"; got != want {
			t.Errorf("%q: %s, want %s", prefix, got, want)
		}
	}
}
