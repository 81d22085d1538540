package main

import (
	"bufio"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/seaworthy-raft/seaworthy/internal/verify/respclient"
	"github.com/seaworthy-raft/seaworthy/internal/verify/testsize"
)

// variantVariable makes the test binary act as a cobra program, with the change that its value names.
const variantVariable = "APICHECK_TEST_VARIANT"

func TestMain(m *testing.M) {
	variant := os.Getenv(variantVariable)
	if variant == "" {
		os.Exit(m.Run())
	}
	root, group := &cobra.Command{Use: "tool"}, &cobra.Command{Use: "members", Short: "Manage members"}
	add := &cobra.Command{Use: "add-a-learner", Short: "Add one", Run: func(*cobra.Command, []string) { os.Exit(9) }}
	root.AddCommand(group)
	if variant != "drop command" {
		group.AddCommand(add)
	}
	f := add.Flags()
	if variant != "drop flag" {
		f.Duration("timeout", 0, "the `time` to wait")
	}
	if variant == "drop shorthand" {
		f.Bool("force", false, "")
	} else {
		f.BoolP("force", "f", false, "")
	}
	switch variant {
	case "change type":
		f.Duration("id", 0, "the `number`")
	case "widen":
		f.Uint64("id", 0, "the replica's `ID`")
		f.String("name", "", "")
	default:
		f.Uint32("id", 0, "the `number`")
	}
	if variant == "hide" {
		add.Hidden = true
		_ = f.MarkDeprecated("timeout", "it has no effect")
	}
	if root.Execute() != nil {
		os.Exit(2)
	}
}

func TestCommandLineChanges(t *testing.T) {
	testsize.Slow(t)
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("GORACE", "atexit_sleep_ms=0")
	baseline := t.TempDir()
	sections := []section{{"cli.txt", func(released []fact) (surface, error) {
		return commandLines(t.Context(), []string{self}, released)
	}}}
	t.Setenv(variantVariable, "released")
	if err := check(baseline, true, sections); err != nil {
		t.Fatal(err)
	}
	for variant, want := range map[string]string{
		"drop command":   "members add-a-learner was removed",
		"drop flag":      "members add-a-learner --timeout was removed (released as duration)",
		"drop shorthand": "members add-a-learner -f was removed",
		"change type":    "members add-a-learner --id changed",
		"widen":          "",
		"hide":           "",
	} {
		t.Run(variant, func(t *testing.T) {
			t.Setenv(variantVariable, variant)
			wantProblem(t, check(baseline, false, sections), want)
		})
	}
}

func TestServerChanges(t *testing.T) {
	const (
		unused   = "*0\r\n:0\r\n:0\r\n:0\r\n*0\r\n*0\r\n*0\r\n"
		released = "paths: {'/v1/kv/{key}': {parameters: [], get: {}, put: {}}}\n" +
			"components: {schemas: {Error: {properties: {code: {enum: [busy, timeout]}}}}}\n" +
			"---*1\r\n*10\r\n+raft\r\n:-2\r\n" + unused + "*1\r\n*10\r\n$8\r\nraft|add\r\n:5\r\n" + unused + "*0\r\n" +
			"---# TYPE seaworthy_lag gauge\nseaworthy_lag{peer=\"2\"} 0\n# TYPE go_threads gauge\ngo_threads 4\n"
	)
	sections := func(server string) []section {
		parts := strings.Split(server, "---")
		return []section{
			{"http.txt", func([]fact) (surface, error) {
				dir := t.TempDir()
				if err := os.WriteFile(filepath.Join(dir, "openapi.yaml"), []byte(parts[0]), 0o644); err != nil {
					return surface{}, err
				}
				return httpAPI(dir)
			}},
			{"redis.txt", func([]fact) (surface, error) {
				commands, err := respclient.Read(bufio.NewReader(strings.NewReader(parts[1])))
				if err != nil {
					return surface{}, err
				}
				return redisSurface(commands.Elements)
			}},
			{"metrics.txt", func([]fact) (s surface, _ error) {
				addMetrics(&s, parts[2])
				return s, nil
			}},
		}
	}
	baseline := t.TempDir()
	if err := check(baseline, true, sections(released)); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ old, new, want string }{
		{"put:", "post:", "PUT /v1/kv/{} was removed"},
		{"{key}", "{name}", ""},
		{"busy, ", "", "busy was removed (released as error code)"},
		{"raft|add", "raft|new", "RAFT ADD was removed"},
		{":5", ":6", "RAFT ADD changed"},
		{":-2", ":-3", "RAFT changed"},
		{":5", ":-5", ""},
		{"seaworthy_lag", "seaworthy_delay", "seaworthy_lag was removed"},
		{"lag gauge", "lag counter", "seaworthy_lag changed"},
		{"peer=", "replica=", "seaworthy_lag{peer} was removed"},
		{"go_threads", "go_workers", ""},
	} {
		t.Run(c.old+" to "+c.new, func(t *testing.T) {
			wantProblem(t, check(baseline, false, sections(strings.ReplaceAll(released, c.old, c.new))), c.want)
		})
	}
}
