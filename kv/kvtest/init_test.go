package kvtest_test

import "github.com/seaworthy-raft/seaworthy/internal/verify/testsize"

func init() { testsize.UseFewChecksIfQuick() }
