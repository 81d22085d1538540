package hunt

import "github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"

func init() { testsize.CollectLessOften() }
