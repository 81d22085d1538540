// Package campaign runs many seeds of the simulator on many cores and reports the
// results. It is the only part of the simulator with goroutines, clocks and files:
// each run inside is single-threaded and independent of the others.
//
// The result of a campaign does not depend on the number of workers. Outcomes are
// put back into the order of their seeds before anything is counted, printed or
// folded into the campaign's hash. A campaign that ends early (time is up, ten seeds
// have failed, someone pressed Ctrl-C) counts consecutive seeds from the first on.
//
//	campaign.go  Run: the options, and how a seed is run
//	pool         jobs on several goroutines, results in their order
//	outcome.go   what is kept of a run; verdicts and exit codes
//	summary.go   what is kept of a campaign, in bounded memory; the JSON lines
//	shard.go     a part of a campaign, for a process of its own
//	checkpoint.go  what a shard has come to, as a file that it goes on from
//	merge.go     one summary of all shards
//	groups.go    failures grouped by what they violate
//	single.go    one run: a seed, or the replay of a recorded run
//	repro.go     repro.json: seed, code, scenario and tape
//	folder.go    the folder of a failing seed
//	small.go     the folder of a run that was made smaller, and where it comes from
//	explain.go   what package report needs to explain a run on a page
//	text.go      outcomes and summaries as text
//	marks.go     what marks mean
//	unseen.go    how much a campaign has seen, and how soon it would see something new
//	known.go     how many bugs of the bank a hunt of this length finds
//	diff.go      where two runs part
//	view.go      a run in dense lines, one column per replica
//	connectivity.go  links removed for good, in every possible way
//	leases.go    how far clocks can drift before reads by lease break
package campaign
