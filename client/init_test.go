package client

import "github.com/seaworthy-raft/seaworthy/internal/verify/testsize"

func init() {
	testsize.UseSmallSegments()
	testsize.CollectLessOften()
	testsize.UseOneThreadIfQuick()
}
