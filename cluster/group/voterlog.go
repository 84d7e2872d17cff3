package group

import "github.com/hashicorp/raft"

// A voterLog reports every configuration that is stored in the log to the fence. Each
// acknowledgement needs the current voters, and asking Raft every time would allocate.
type voterLog struct {
	raft.LogStore
	fence *fence
}

// StoreLogs implements raft.LogStore.
func (l *voterLog) StoreLogs(logs []*raft.Log) error {
	if err := l.LogStore.StoreLogs(logs); err != nil {
		return err
	}
	for _, entry := range logs {
		if entry.Type == raft.LogConfiguration {
			l.fence.setVoters(votersOf(raft.DecodeConfiguration(entry.Data)))
		}
	}
	return nil
}

// StoreLog implements raft.LogStore.
func (l *voterLog) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

// DeleteRange implements raft.LogStore. When Raft truncates a conflicting suffix, it reverts to the
// previous configuration. When it compacts a prefix into a snapshot, the voters do not change.
func (l *voterLog) DeleteRange(first, last uint64) error {
	if newest, err := l.LastIndex(); err != nil || last >= newest {
		defer l.fence.forgetVoters()
	}
	return l.LogStore.DeleteRange(first, last)
}

// votersOf returns the IDs of a configuration's voters. The result is never nil.
func votersOf(c raft.Configuration) []string {
	ids := []string{}
	for _, s := range c.Servers {
		if s.Suffrage == raft.Voter {
			ids = append(ids, string(s.ID))
		}
	}
	return ids
}
