package kv

import "github.com/seaworthy-raft/seaworthy/internal/verify/testsize"

func init() { testsize.CollectLessOften() }
