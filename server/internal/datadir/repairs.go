package datadir

import "github.com/seaworthy-raft/seaworthy/replica"

// reportRepairs makes a storage pass its repairs to StorageOptions.Repaired. A start may open the log more than once, and
// only the first attempt finds them.
func (o *StorageOptions) reportRepairs(s Storage) Storage {
	if o.Repaired == nil {
		return s
	}
	return reportingStorage{s, o.Repaired}
}

type reportingStorage struct {
	Storage
	repaired func(replica.Repair)
}

// Open implements replica.Storage.
func (s reportingStorage) Open() (replica.Opened, error) {
	opened, err := s.Storage.Open()
	for _, r := range opened.Repairs {
		s.repaired(r)
	}
	return opened, err
}
