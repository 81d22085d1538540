# The archives of a release. make release runs goreleaser with this file.
version: 2
project_name: seaworthy

builds:
  - &program
    id: kvd
    main: ./cmd/kvd
    binary: kvd
    env: [CGO_ENABLED=0]
    goos: [linux, darwin, windows]
    goarch: [amd64, arm64]
    # The programs take their version from the tag that the go command records.
    flags: [-trimpath, -buildvcs=true]
    ldflags: [-s -w]
    mod_timestamp: "{{ .CommitTimestamp }}"
  - {<<: *program, id: kvctl, main: ./cmd/kvctl, binary: kvctl}
  - {<<: *program, id: waldump, main: ./cmd/waldump, binary: waldump}
  - {<<: *program, id: simrun, main: ./cmd/simrun, binary: simrun}

archives:
  - formats: [tar.gz]
    format_overrides:
      - goos: windows
        formats: [zip]
    wrap_in_directory: true
    files: [LICENSE, README.md, CHANGELOG.md]

checksum:
  name_template: checksums.txt

changelog:
  disable: true

# make release publishes nothing.
release:
  disable: true
