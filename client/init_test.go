package client

import "github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"

func init() {
	testsize.UseSmallSegments()
	testsize.CollectLessOften()
	testsize.UseOneThreadIfQuick()
}
