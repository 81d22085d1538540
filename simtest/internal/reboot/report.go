package reboot

import (
	"fmt"
	"path"
	"regexp"
	"runtime"
	"slices"
	"strings"

	"github.com/seaworthy-raft/seaworthy/simtest/internal/deep"
	"github.com/seaworthy-raft/seaworthy/simtest/internal/watchdog"
)

// The bounds of a report.
const (
	bootsShown       = 4
	callsShown       = 6
	lossesShown      = 8
	differencesShown = 5
	linesShown       = 24
)

// storyOf tells how the latest boots have led to the failure of the last one.
func storyOf(boots []*result) string {
	var b strings.Builder
	if len(boots) == 1 {
		b.WriteString("nothing has crashed yet, so the test without power loss may explain this better\n")
	}

	// Damage can stay hidden for some boots. So the story includes the last loss, and the last earlier boot that got beyond
	// Open, however early those were.
	first := max(0, len(boots)-bootsShown)
	includeLast := func(among []*result, matches func(*result) bool) {
		for i, boot := range slices.Backward(among) {
			if matches(boot) {
				first = min(first, i)
				return
			}
		}
	}
	includeLast(boots, func(r *result) bool { return r.Losses > 0 })
	includeLast(boots[:max(0, len(boots)-1)], func(r *result) bool { return len(r.Story) > 0 })
	if first > 0 {
		fmt.Fprintf(&b, "after %d earlier boots:\n", first)
	}

	for i, boot := range boots[first:] {
		story := boot.Story
		if hidden := len(story) - callsShown - 1; hidden > 1 { // The first line says where the boot began.
			story = slices.Concat(story[:1], []string{fmt.Sprintf("(%d more calls)", hidden)}, story[1+hidden:])
		}
		fmt.Fprintf(&b, "boot %d:\n", first+i+1)
		for _, line := range slices.Concat(story, boot.Ending) {
			fmt.Fprintf(&b, "  %s\n", line)
		}
	}
	return b.String()
}

// differences lists the facts in which two states differ.
func differences(got, want []fact) string {
	var lines []string
	for i := range min(len(got), len(want)) {
		if g, w := got[i], want[i]; g.Sum != w.Sum {
			lines = append(lines, fmt.Sprintf("  %s\n    is:        %s\n    should be: %s\n",
				g.Name, deep.Excerpt(g.Text, w.Text), deep.Excerpt(w.Text, g.Text)))
		}
	}
	if hidden := len(lines) - differencesShown; hidden > 0 {
		lines = append(lines[:differencesShown], fmt.Sprintf("  and %d more\n", hidden))
	}
	return strings.Join(lines, "")
}

// plumbing matches the functions of the test, and the standard ones through which a state machine reaches its files.
var plumbing = regexp.MustCompile(`^((runtime|runtime/\w+|sync|time|testing|testing/synctest|os|io|io/ioutil|bufio|bytes|fmt|syscall|` +
	`encoding/\w+|internal/.*|golang\.org/x/sys/unix)\.|panic$|github\.com/seaworthy-raft/seaworthy/(simtest|simtest/internal/reboot|` +
	`internal/engine(/\w+)?|replica|adapter/(hashicorp|hashicorp/fsmtest|dragonboat/smtest|internal/lent))\.)`)

// sourceOf names the state machine's functions in a stack from runtime.Callers, innermost first. The innermost ones of a
// deep stack belong to a database, and the outermost ones to the user.
func sourceOf(stack []uintptr) string {
	const inner, outer = 2, 3
	var chain []string
	frames := runtime.CallersFrames(stack)
	for more := len(stack) > 0; more; {
		var f runtime.Frame
		f, more = frames.Next()
		if !plumbing.MatchString(f.Function) {
			chain = append(chain, fmt.Sprintf("%s at %s:%d", path.Base(f.Function), path.Base(f.File), f.Line))
		}
	}

	if len(chain) == 0 {
		return "the standard library"
	}
	if len(chain) > inner+outer+1 {
		chain = slices.Concat(chain[:inner], []string{"..."}, chain[len(chain)-outer:])
	}
	return strings.Join(chain, " < ")
}

// stackText returns the state machine's part of a goroutine's stack from runtime.Stack, without the addresses and IDs
// that differ between runs.
func stackText(stack string) string {
	var lines []string
	for _, f := range watchdog.Parse(stack).Frames {
		if !plumbing.MatchString(f.Function) {
			lines = append(lines, fmt.Sprintf("    %s at %s\n", path.Base(f.Function), path.Base(f.At)))
		}
	}
	return strings.Join(lines[:min(len(lines), linesShown)], "")
}

// panicText shortens the message and the stack of a panic.
func panicText(crash string) string {
	i := strings.LastIndex(crash, "\n\ngoroutine ")
	if i < 0 {
		return crash
	}
	return crash[:i] + "\n" + stackText(crash[i+2:])
}

// fatalText shortens what a process has printed before it died. The runtime prints a message, and then each goroutine.
func fatalText(output string) string {
	parts := strings.Split(output, "\n\ngoroutine ")
	message := strings.SplitAfter(parts[0], "\n")
	text := strings.Join(message[max(0, len(message)-linesShown):], "") + "\n"
	for _, stack := range parts[1:] {
		own := stackText("goroutine " + stack)
		if own != "" && !strings.Contains(stack, "\ntesting.tRunner(") && strings.Count(text, "\n") < 2*linesShown {
			text += "  a goroutine is in:\n" + own
		}
	}
	return text
}
