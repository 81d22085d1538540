module github.com/seaworthy-raft/seaworthy/bench/logs/tan

go 1.26.0

require (
	github.com/lni/dragonboat/v4 v4.0.0-20221229082114-168790480b9e
	github.com/lni/vfs v0.2.1-0.20220616104132-8852fd867376
	github.com/seaworthy-raft/seaworthy/bench v0.0.0
)

require (
	github.com/cespare/xxhash/v2 v2.1.2 // indirect
	github.com/cockroachdb/errors v1.9.0 // indirect
	github.com/cockroachdb/logtags v0.0.0-20211118104740-dabe8e521a4f // indirect
	github.com/cockroachdb/pebble v0.0.0-20221207173255-0f086d933dac // indirect
	github.com/cockroachdb/redact v1.1.3 // indirect
	github.com/getsentry/sentry-go v0.12.0 // indirect
	github.com/gogo/protobuf v1.3.2 // indirect
	github.com/google/uuid v1.3.0 // indirect
	github.com/kr/pretty v0.3.0 // indirect
	github.com/kr/text v0.2.0 // indirect
	github.com/lni/goutils v1.3.1-0.20220604063047-388d67b4dbc4 // indirect
	github.com/pkg/errors v0.9.1 // indirect
	github.com/rogpeppe/go-internal v1.8.1 // indirect
	golang.org/x/sys v0.49.0 // indirect
)

replace (
	github.com/seaworthy-raft/seaworthy => ../../../
	github.com/seaworthy-raft/seaworthy/bench => ../../
)
