# make check never writes, make fix does; .ci/run runs what stands here.

GO ?= go
# Pinned, so that a new release does not turn an old commit red.
STATICCHECK = honnef.co/go/tools/cmd/staticcheck@v0.8.2

SEEDS    ?= 20000
BASE     ?= 1
FUZZTIME ?= 30s

.PHONY: states all check fix test race fuzz nemesis kills hunt bench profile speed peers clusters clients clients-speed damage damage-page syncs bugs ablation stopping arch scale

all: check test

# The quick checks: format, vet, staticcheck, the import table and the determinism
# rules, the released API (testdata/api), and every patch of the bug bank.
check:
	@unformatted=$$(gofmt -l .); if [ -n "$$unformatted" ]; then \
		echo "not formatted (make fix):"; echo "$$unformatted"; exit 1; fi
	$(GO) vet ./...
	$(GO) run $(STATICCHECK) ./...
	$(GO) test .
	$(GO) run ./internal/cmd/apicheck
	$(GO) run ./cmd/bugbank check

fix:
	gofmt -w .
	$(GO) mod tidy

test:
	$(GO) test ./...

# The race detector finds nothing in one thread; it is for campaign and what is
# around it.
race:
	$(GO) test -race -short -timeout 40m ./...

# Each target for FUZZTIME.
fuzz:
	@set -e; for pkg in $$($(GO) list ./...); do \
		for target in $$($(GO) test -list '^Fuzz' $$pkg | grep '^Fuzz' || true); do \
			echo "$$pkg $$target"; \
			$(GO) test -run '^$$' -fuzz "^$$target\$$" -fuzztime $(FUZZTIME) -fuzzminimizetime 1000x $$pkg; \
		done; \
	done

# Real processes through an hour of faults.
nemesis:
	$(GO) run ./cmd/nemesis --for 1h --rate 600

# Real processes, killed again and again, and one that lags far behind.
kills:
	$(GO) test ./nemesis -v -count 1 -timeout 5h -run 'Killed|FarBehind' -kills 500 -behind 1024

# make hunt SEEDS=2000 BASE=1000000
hunt:
	$(GO) run ./cmd/simrun hunt --seeds $(SEEDS) --base $(BASE)

# The same seeds make the same runs with one worker, as a 32-bit program, and on
# another kind of processor where an emulator for it is installed.
arch:
	@set -e; dir=$$(mktemp -d); trap 'rm -rf "$$dir"' EXIT; \
	hash() { "$$@" hunt --seeds 20 --out "$$dir" --json | tail -n 1 | grep -o '"trace_hash":"[0-9a-f]*"'; }; \
	$(GO) build -o $$dir/native ./cmd/simrun; \
	GOARCH=386 $(GO) build -o $$dir/386 ./cmd/simrun; \
	GOARCH=arm64 $(GO) build -o $$dir/arm64 ./cmd/simrun; \
	want=$$(hash $$dir/native); echo "native      $$want"; \
	same() { name=$$1; shift; got=$$(hash "$$@"); echo "$$name $$got"; [ "$$got" = "$$want" ]; }; \
	same "one worker " env GOMAXPROCS=1 $$dir/native; \
	if $$dir/386 --help > /dev/null 2>&1; then same "386        " $$dir/386; \
	else echo "386         skipped: this kernel runs no 32-bit programs"; fi; \
	if command -v qemu-aarch64-static > /dev/null; then same "arm64      " qemu-aarch64-static $$dir/arm64; \
	else echo "arm64       skipped: no qemu-aarch64-static (package qemu-user-static)"; fi

# A hunt under a real Slurm, with tasks that are preempted, and the manifests for Kubernetes by its own code, in a module of its own.
# Needs the packages slurmctld, slurmd, slurm-client and munge, and root. make scale HUNT='--seeds 20000'
HUNT ?= --seeds 480
scale:
	$(GO) test ./deploy -run Slurm -slurm='$(HUNT)' -v -count 1 -timeout 3h
	cd deploy/kubernetes && $(GO) test -count 1 .

# The log after a power loss at every moment, in a million different states, and with every bit of it damaged.
states:
	SEAWORTHY_STATES=1000000 SEAWORTHY_STRIDE=1 $(GO) test -run 'Every' -v -timeout 30m ./wal

# The 114 bugs that the README counts: all but the controls and the small mistakes from P6 on.
ROWS ?= $(basename $(notdir $(wildcard testdata/bugs/[BS]*.patch testdata/bugs/P[1-5].patch)))
# After so much CPU time a hunt from one base gives up.
CPU ?= 20s
# With the profile, building a row takes longer than hunting it.
BUGBANK = GOFLAGS=-pgo=off $(GO) run ./cmd/bugbank

# Each of them from twenty bases, with a focus on what it needs and without, with a table. It took 113 minutes on two cores.
bugs:
	@mkdir -p .cache
	$(BUGBANK) hunt $(ROWS) --both --json --bases $$(seq -f %.0f 1 100000 1900001 | paste -s -d, -) --cpu $(CPU) > .cache/bugs.jsonl
	$(BUGBANK) shrink $(ROWS) --cpu 10m --json > .cache/small.jsonl
	$(BUGBANK) table .cache/bugs.jsonl --shrunk .cache/small.jsonl > docs/bugs.md
	$(BUGBANK) table .cache/bugs.jsonl --known > .cache/known.txt && mv .cache/known.txt campaign

# Which of them a hunt misses when one kind of fault is left out. 49 minutes of CPU.
ablation:
	$(BUGBANK) ablate $(ROWS) --cpu 3s > docs/ablation.md

# What longer and longer hunts have seen; the end of docs/stopping.md.
STOPS ?= 1 10 100 700
stopping:
	@mkdir -p .cache
	$(GO) build -o .cache ./cmd/simrun
	@set -e; { sed '/^```/q' docs/stopping.md; for seeds in $(STOPS); do \
		.cache/simrun hunt --seeds $$seeds > .cache/hunt.txt; grep -E '^([0-9]|  (marks|seen|known bugs) )' .cache/hunt.txt; \
	done; echo '```'; } > .cache/stopping.md
	mv .cache/stopping.md docs

bench:
	$(GO) test -run '^$$' -bench . -benchmem ./...

# What the compiler reads to make simrun faster, by a twentieth to a tenth: where a simulation spends its time. An old
# profile does no harm, so make this one again when much has changed.
profile:
	cd sim && GOGC=400 $(GO) test -run '^$$' -bench 'Simulation$$|Seeds$$' -cpu 1 -benchtime 150x -cpuprofile ../cmd/simrun/default.pgo -o /dev/null .

# Simulated seconds per second of CPU time, as simrun has them, in turn with those of a bare loop of etcd's raft. On a shared machine
# both change by half from one minute to the next, and their ratio much less.
speed:
	@mkdir -p .cache
	$(GO) test -c -pgo cmd/simrun/default.pgo -o .cache/sim.test ./sim
	cd bench/etcd36 && $(GO) build -o ../../.cache/bare ./bare
	@export GOGC=400 GOMAXPROCS=1; for round in 1 2 3 4 5 6 7 8 9; do \
		{ .cache/sim.test -test.run '^$$' -test.bench 'Simulation$$' -test.benchtime 12x; .cache/bare -rounds 9; } | grep -o '[0-9.]* sim-s/cpu-s' | paste -s -; \
	done | awk '{ printf "%.2f  %4.0f sim-s/cpu-s, the bare loop %4.0f\n", $$1 / $$3, $$1, $$3 }' | sort -n

# The core beside those of others, each measured in turn. They are in modules of
# their own, so that nobody else needs them.
peers:
	cd bench && $(GO) run .

# Whole clusters, ours and those of others, with sockets and disks; the page is docs/clusters-compared.md.
clusters:
	cd bench/clusters && $(GO) run . -out ../../docs/clusters-compared.md

# What clients of Redis that others wrote, redis-cli, redis-benchmark and curl tell while replicas are killed; the tables in docs/redis.md.
clients:
	cd bench/clients && $(GO) run . -out ../../docs/redis.md

# How many writes a second go through one replica, for clients of Redis and over HTTP; the last table in docs/redis.md. On a quiet machine.
clients-speed:
	cd bench/clients && $(GO) run . -speed -out ../../docs/redis.md

# What the logs of others, and ours, make of damaged files; damage-page writes
# docs/logs-compared.md too.
damage:
	cd bench/logs && $(GO) run .
damage-page:
	cd bench/logs && $(GO) run . -out ../../docs/logs-compared.md

# What a durable entry costs in each of them, on the disk for temporary files.
syncs:
	cd bench/logs && $(GO) run . -syncs
