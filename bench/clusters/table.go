package main

import (
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"text/tabwriter"
	"time"
)

// table has its header in the first row.
type table struct {
	title string
	rows  [][]string
}

// tables returns a write table and a read table, for one shared process and for separate processes.
func (r *run) tables() (list []table) {
	for _, apart := range []bool{false, true} {
		if !slices.ContainsFunc(r.loads, func(l load) bool { return l.apart == apart }) {
			continue
		}
		where := "all in one process"
		if apart {
			where = "one process per replica"
		}
		list = append(list,
			table{"Writes, " + where, r.rows(apart, "write", func(r *result) *figures { return &r.writes })},
			table{"Reads, " + where, r.rows(apart, "read", func(r *result) *figures { return &r.reads })})
	}
	return list
}

func (r *run) rows(apart bool, what string, pick func(*result) *figures) [][]string {
	rows := [][]string{{"clients", "cluster", what + "s/s", "p50 µs", "p99 µs", "CPU µs per " + what, "CPU of others", "errors"}}
	for i := range r.results {
		one := &r.results[i]
		if one.apart != apart {
			continue
		}
		f := pick(one)
		row := []string{fmt.Sprint(one.clients), one.name, "–", "–", "–", "–", "–", thousands(f.errors)}
		if f.perSecond > 0 {
			copy(row[2:], []string{thousands(int(f.perSecond)), thousands(int(f.p50.Microseconds())),
				thousands(int(f.p99.Microseconds())), fmt.Sprintf("%.1f", f.cpuMicros), percent(f.others)})
		}
		rows = append(rows, row)
	}
	return rows
}

// title names the result in messages.
func (r *result) title() string {
	if r.apart {
		return fmt.Sprintf("%s in processes, with %d clients", r.name, r.clients)
	}
	return fmt.Sprintf("%s with %d clients", r.name, r.clients)
}

// complaints returns one line per error.
func (r *run) complaints() (list []string) {
	for _, one := range r.results {
		for _, err := range []error{one.err, one.writes.err, one.reads.err} {
			if err != nil {
				list = append(list, fmt.Sprintf("%s: %v", one.title(), err))
			}
		}
	}
	return list
}

func percent(part float64) string {
	if part < 0 {
		return "–"
	}
	return fmt.Sprintf("%.0f %%", 100*part)
}

func thousands(n int) string {
	s := fmt.Sprint(n)
	for at := len(s) - 3; at > 0; at -= 3 {
		s = s[:at] + "," + s[at:]
	}
	return s
}

// text formats the results for a terminal.
func (r *run) text() string {
	var b strings.Builder
	for _, t := range r.tables() {
		fmt.Fprintf(&b, "%s\n\n", t.title)
		w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', tabwriter.AlignRight)
		for _, row := range t.rows {
			fmt.Fprintln(w, strings.Join(row, "\t")+"\t")
		}
		_ = w.Flush()
		b.WriteString("\n")
	}
	for _, c := range r.complaints() {
		fmt.Fprintln(&b, c)
	}
	return b.String()
}

// page formats the results as Markdown, with the method.
func (r *run) page(now time.Time) string {
	var b strings.Builder
	fmt.Fprintf(&b, `# Cluster throughput and latency, compared

Each cluster has three replicas. All were measured in turn, in one run of %[1]scd bench/clusters && go run .%[1]s on
%[2]s: %[3]s, %[4]d processors, GOMAXPROCS %[5]d for all, %[6]s.

`, "`", now.Format("2 January 2006"), processor(), runtime.NumCPU(), r.procs, runtime.Version())
	for _, c := range r.contestants {
		fmt.Fprintf(&b, "- **%s**: %s.%s\n", c.name, c.settings, versions(c.modules))
	}
	fmt.Fprintf(&b, `
## Method

- First, replicas and clients share one process, and the clients call the leader directly. Then each replica has its own process, and
  the clients run in another, where they share eight TCP connections to the leader. That protocol is the same for all libraries. With one
  connection per client, the connections took three quarters of the leader's time, whichever library it ran.
- The replicas communicate over TCP on 127.0.0.1. Each has its own files on the same disk, and fsyncs whatever its library fsyncs.
- Each client sends a request to the leader, and sends the next as soon as it has the answer. A write has a key and a value of 8 bytes
  each; there are %s keys. The state machine is the same Go map for all.
- Each cluster is new. Its clients write for %v and then read for as long, each time after a warm-up of %v.
- Reads are linearizable: %[4]sRead%[4]s, dragonboat's %[4]sSyncRead%[4]s, and hashicorp's %[4]sVerifyLeader%[4]s followed by a lookup in the leader's map.
  The last does not wait until all committed entries have been applied.
- "CPU µs" is the CPU time of the three replicas and the clients, summed over all processors.
- "CPU of others" is the share of the machine that other processes used meanwhile. Where it is large or varies, compare CPU µs
  rather than throughput. Each figure is the median of %d rounds, each with a new cluster.
- dragonboat-tan reserves 2 GiB for each replica, so Go's garbage collector hardly ever runs for it. For the others it does.
`, thousands(keys), r.length, warmTime, "`", r.rounds)
	for _, t := range r.tables() {
		fmt.Fprintf(&b, "\n## %s\n\n", t.title)
		for i, row := range t.rows {
			fmt.Fprintf(&b, "| %s |\n", strings.Join(row, " | "))
			if i == 0 {
				fmt.Fprintf(&b, "|--:|---|%s\n", strings.Repeat("--:|", len(row)-2))
			}
		}
	}
	if list := r.complaints(); len(list) > 0 {
		fmt.Fprintf(&b, "\n## Errors\n\nOne example per cluster:\n\n- %s\n", strings.Join(list, "\n- "))
	}
	return b.String()
}

// versions names those modules as this program was built with them.
func versions(modules []string) string {
	var b strings.Builder
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, name := range modules {
			for _, m := range info.Deps {
				if m.Path == name {
					fmt.Fprintf(&b, "\n  %s %s", m.Path, m.Version)
				}
			}
		}
	}
	return b.String()
}

// processor returns the CPU model, which is available only on Linux.
func processor() string {
	text, _ := os.ReadFile("/proc/cpuinfo")
	for line := range strings.Lines(string(text)) {
		if name, value, ok := strings.Cut(line, ":"); ok && strings.TrimSpace(name) == "model name" {
			return strings.TrimSpace(value)
		}
	}
	return runtime.GOARCH
}
