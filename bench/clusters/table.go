package main

import (
	"fmt"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/bench/report"
)

// details returns all figures of the given contestants.
func (r *run) details(contestants ...contestant) report.Table {
	all := report.Table{{"load", "cluster", "requests/s", "slowest round", "fastest round", "p50 µs",
		"p99 µs", "snapshots", "CPU µs", "CPU of others"}}
	for _, s := range r.setups {
		for _, l := range s.Loads {
			title := s.title(l)
			for _, c := range contestants {
				k := cell{s.title(l), c.name}
				f, ok := r.medians(k)
				if !ok || l.Operation != "" {
					continue
				}
				rates := report.Each(r.measured(k), perSecond)
				tail := micros(f.P99)
				if s.span(l) == spansAny {
					tail = report.None
				}
				all.Add(title, c.name, report.Thousands(f.PerSecond), report.Thousands(slices.Min(rates)),
					report.Thousands(slices.Max(rates)), micros(f.P50), tail, f.snapshots(),
					fmt.Sprintf("%.1f", f.CPUMicros), percent(f.Others))
				title = ""
			}
		}
	}
	return all
}

// ownDetails returns all figures of seaworthy, without the column that names the cluster.
func (r *run) ownDetails() report.Table {
	table := r.details(seaworthy)
	for i, row := range table {
		table[i] = slices.Delete(row, 1, 2)
	}
	return table
}

// summary returns seaworthy's figures divided by the bare log's, and by the best that any other library has in that
// column. It compares latencies only where the libraries do the same work: at equal rates, and for a lone client.
func (r *run) summary() report.Table {
	all := report.Table{{"load", "requests/s ÷ best peer", "÷ bare log", "p50 ÷ best peer", "p99 ÷ best peer", "p99 ÷ own p50"}}
	for _, s := range r.setups {
		for _, l := range s.Loads {
			title := s.title(l)
			if len(r.measured(cell{title, seaworthy.name})) == 0 || l.Operation != "" {
				continue
			}
			row := []string{title, r.ratioToBest(title, perSecond, higher), r.ratio(title, bare.name, perSecond)}
			all.Add(append(row, r.latencyRatios(&s, l)...)...)
		}
	}
	return all
}

// latencyRatios returns the last three cells of a row of the summary.
func (r *run) latencyRatios(s *setup, l load) []string {
	title := s.title(l)
	if l.Rate == 0 && l.Clients > 1 {
		return []string{report.None, report.None, report.None}
	}
	middle := r.ratioToBest(title, p50, lower)
	if s.span(l) == spansAny {
		return []string{middle, report.None, report.None}
	}

	ours := r.results[cell{title, seaworthy.name}]
	return []string{middle, r.ratioToBest(title, p99, lower), report.Ratio(report.Each(ours, p99), report.Each(ours, p50))}
}

// releases returns seaworthy's figures divided by those of its earlier releases.
func (r *run) releases() report.Table {
	all := report.Table{{"load", "÷ release", "requests/s", "CPU per request", "p99"}}
	for _, s := range r.setups {
		for _, l := range s.Loads {
			title := s.title(l)
			for _, c := range r.contestants {
				if c.commit == "" || len(r.measured(cell{title, c.name})) == 0 {
					continue
				}
				tail := report.None
				if (l.Rate > 0 || l.Clients == 1) && s.span(l) != spansAny {
					tail = r.ratio(title, c.name, p99)
				}
				all.Add(title, c.name, r.ratio(title, c.name, perSecond), r.ratio(title, c.name, cpuMicros), tail)
			}
		}
	}
	return all
}

// snapshots formats the range of the replicas' numbers of snapshots.
func (f figures) snapshots() string {
	if f.SnapshotsMin == f.SnapshotsMax {
		return fmt.Sprintf("%.0f", f.SnapshotsMin)
	}
	return fmt.Sprintf("%.0f–%.0f", f.SnapshotsMin, f.SnapshotsMax)
}

// ratio divides a figure of seaworthy by that of another contestant in the same round.
func (r *run) ratio(title, name string, figure func(figures) float64) string {
	ours := report.Each(r.results[cell{title, seaworthy.name}], figure)
	theirs := report.Each(r.results[cell{title, name}], figure)
	return report.Ratio(ours, theirs)
}

// ratioToBest is the ratio to the other Raft library whose median of that figure is the best.
func (r *run) ratioToBest(title string, figure func(figures) float64, better func(a, b float64) bool) string {
	var peer string
	var best float64
	for _, c := range r.contestants {
		f, ok := r.medians(cell{title, c.name})
		if !ok || !c.isPeer() {
			continue
		}
		if peer == "" || better(figure(f), best) {
			peer = c.name
			best = figure(f)
		}
	}
	return r.ratio(title, peer, figure)
}

func higher(a, b float64) bool { return a > b }
func lower(a, b float64) bool  { return a < b }

func perSecond(f figures) float64 { return f.PerSecond }
func cpuMicros(f figures) float64 { return f.CPUMicros }
func p50(f figures) float64       { return f.P50.Seconds() }
func p99(f figures) float64       { return f.P99.Seconds() }
func took(f figures) float64      { return f.Took.Seconds() }

// durations returns the seconds that each operation takes.
func (r *run) durations() report.Table {
	distant := slices.DeleteFunc(slices.Clone(r.contestants), func(c contestant) bool { return c.nearOnly || c.commit != "" })
	all := report.Table{{"operation, seconds"}}
	for _, c := range distant {
		all[0] = append(all[0], c.name)
	}
	all[0] = append(all[0], "÷ best peer")

	for _, s := range r.setups {
		for _, l := range s.Loads {
			if l.Operation == "" {
				continue
			}
			row := []string{s.title(l)}
			for _, c := range distant {
				seconds := report.None
				if f, ok := r.medians(cell{s.title(l), c.name}); ok {
					seconds = fmt.Sprintf("%.2f", took(f))
				}
				row = append(row, seconds)
			}
			all.Add(append(row, r.ratioToBest(s.title(l), took, lower))...)
		}
	}
	return all
}

func micros(d time.Duration) string { return report.Thousands(d.Microseconds()) }

func percent(part float64) string {
	if part < 0 {
		return report.None
	}
	return fmt.Sprintf("%.0f %%", 100*part)
}

// text formats the results for a terminal.
func (r *run) text() string {
	var b strings.Builder
	for _, t := range []report.Table{r.details(r.contestants...), r.summary(), r.releases(), r.durations()} {
		fmt.Fprintln(&b, t.Text())
	}
	for _, c := range r.complaints {
		fmt.Fprintln(&b, c)
	}
	return b.String()
}

// page formats the results as Markdown, with the method.
func (r *run) page(now time.Time) string {
	var names []string
	for _, c := range r.contestants {
		names = append(names, c.name)
	}

	var b strings.Builder
	fmt.Fprintf(&b, `# Cluster throughput and latency, compared

Each cluster has three replicas. All were measured in rotation, in one run of %[1]smake -C bench clusters%[1]s on %[2]s:
%[3]s, %[4]d processors, GOMAXPROCS %[5]d for all, %[6]s.
The run had the flags %[1]s-only %[7]s -seconds %[8]g -rounds %[9]d -loads '%[10]s'%[1]s.

`, "`", now.Format("2 January 2006"), processor(), runtime.NumCPU(), r.procs, runtime.Version(),
		strings.Join(names, ","), r.length.Seconds(), r.rounds, r.loads)
	for _, c := range r.contestants {
		fmt.Fprintf(&b, "- **%s**: %s.%s\n", c.name, c.settings, versions(c.modules))
	}
	fmt.Fprintf(&b, strings.ReplaceAll(`
## Method

- The replicas communicate over TCP on 127.0.0.1, with mutual TLS where a load says so. Each has its own files on the same disk, and
  fsyncs whatever its library fsyncs. All have an election timeout of %v and a heartbeat interval of %v.
- A client sends a request to the leader, and sends the next as soon as it has the answer. In one process, each client is a goroutine
  that makes blocking calls. In the asynchronous loads, one goroutine keeps that many requests in flight through the library's
  asynchronous API, with one call for each request.
- With three processes, the clients run in a fourth. They share one TCP connection, on which requests and responses are batched, and
  the leader uses the asynchronous API. That protocol is the same for all libraries.
- In an open loop, requests arrive every %v whether or not earlier ones are answered, and latency counts from when they were due.
  In a closed loop with many clients, latency merely follows from throughput, so the ratios leave it out.
- A command has 16 bytes and one of %s keys, or 1 KiB of random bytes and one of %s keys, or 16 KiB and one of 2,048 keys. The state
  machine is the same array for all, and a snapshot of it copies pages on write. It has no digest, so seaworthy's
  comparison of the replicas' states costs nothing here.
- With many clients in a closed loop, every library takes a snapshot after %s commands of 16 bytes, after about %d MiB of larger
  ones, and after %d MiB with the state of that size. Seaworthy counts the bytes of its log, so it takes snapshots sooner when each
  fsync covers few commands. For a lone client and in most open loops, the others therefore get a shorter interval.
- A row has a p99 only if every replica of every library takes at least %d snapshots during the measurement, or none takes any. A
  run reports an error otherwise. The bare log has no snapshots.
- Each round starts new clusters in new processes. A cluster that is measured over several snapshots first takes as many under a
  heavy load, except across distance. The other clusters get %v of writes first. The loads follow in the order of the table, each for
  at least %v after a warm-up of %v. Each figure is the median of %d rounds.
- Reads are linearizable: ´Read´, and dragonboat's ´SyncRead´. hashicorp/raft has no such call. Its ´VerifyLeader´ accepts the response
  to a heartbeat that was sent before the read began, so it returns in less than a round trip, and is not comparable.
- Where a load names a round trip, the replicas share one process, and a proxy before each delays its connections, without loss. A
  bandwidth applies to each direction of each proxy. The proxies end TCP, so no library waits for TCP's slow start. The bare log and
  dragonboat-pebble do not run across distance, and only one round measures the joins from the log and under writes.
- A join lasts from the request to add a member without a vote until it has applied a later write. Under writes, it must also be less
  than 100 ms and a round trip behind. A join fails after %v. A failover lasts from the leader's stop, without a leadership transfer, to the
  next acknowledged write.
- "Snapshots" has the fewest and the most of one replica during the measurement, except with three processes. "CPU µs" is the CPU time per
  request of the three replicas and the clients. "CPU of others" is the share of the machine that other processes, kernel threads and
  the hypervisor used meanwhile.
- dragonboat-tan reserves 2 GiB for each replica, so Go's garbage collector hardly ever runs for it. For the others it does.

## Results

These are seaworthy's figures. The [ratios](clusters-ratios.md) compare them with those of the other clusters, which the run prints in full.

%s`, "´", "`"), electionTimeout, heartbeatInterval, arrivalInterval, report.Thousands(smallCommands.Keys),
		report.Thousands(largeCommands.Keys), report.Thousands(smallCommands.snapshotEntries()),
		largeCommands.SnapshotBytes>>20, hugeState.SnapshotBytes>>20, snapshotsMin,
		settleTime, r.length, warmTime, r.rounds, operationTime, r.ownDetails().Markdown(1))
	if len(r.complaints) > 0 {
		fmt.Fprintf(&b, "\n## Errors\n\n- %s\n", strings.Join(r.distinctComplaints(), "\n- "))
	}
	return b.String()
}

// distinctComplaints lists each problem of a cluster under a load once, however many rounds have had it.
func (r *run) distinctComplaints() []string {
	var lines []string
	for _, c := range r.complaints {
		line := fmt.Sprintf("%s, %s: %s", c.name, c.title, c.problem)
		if !slices.Contains(lines, line) {
			lines = append(lines, line)
		}
	}
	return lines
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
