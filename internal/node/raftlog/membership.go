package raftlog

import "github.com/hashicorp/raft"

// Membership is a Raft configuration and the index of the entry that introduced it.
type Membership struct {
	Index         uint64
	Configuration raft.Configuration
}

// Membership returns the newest configuration in the log or, if there is none, in the snapshot
// that precedes the log.
//
// This method is needed because a membership change can be made conditional on the index of the
// current configuration, but GetConfiguration in raft v1.7.3 always reports that index as 0, which
// matches any configuration.
func (s *Store) Membership() (Membership, error) {
	s.writing.Lock()
	defer s.writing.Unlock()
	return s.membershipLocked()
}

// membershipLocked caches its result, because a node calls it twice a second and the log may be
// many megabytes long.
func (s *Store) membershipLocked() (Membership, error) {
	if s.members != nil {
		return *s.members, nil
	}

	first, last, err := s.Bounds()
	if err != nil {
		return Membership{}, err
	}

	var e raft.Log
	for i := last; i >= first && i > 0; i-- {
		if err := s.GetLog(i, &e); err != nil {
			return Membership{}, err
		}
		if e.Type == raft.LogConfiguration {
			s.members = membershipOf(&e)
			return *s.members, nil
		}
	}

	if s.snaps == nil {
		return Membership{}, nil
	}

	list, err := s.snaps.List() // the newest first
	if err != nil || len(list) == 0 {
		return Membership{}, err
	}

	found := Membership{list[0].ConfigurationIndex, list[0].Configuration}
	if last > 0 { // do not cache for an empty log, which is not notified when a snapshot is installed
		s.members = &found
	}
	return found, nil
}

// membershipOf decodes an entry of the type raft.LogConfiguration.
func membershipOf(e *raft.Log) *Membership {
	return &Membership{e.Index, raft.DecodeConfiguration(e.Data)}
}

// noteMembershipLocked caches the newest configuration among newly written entries.
func (s *Store) noteMembershipLocked(entries []*raft.Log) {
	for _, e := range entries {
		if e.Type == raft.LogConfiguration {
			s.members = membershipOf(e)
		}
	}
}

// forgetMembershipLocked is called after a deletion. It drops the cached configuration if its
// entry was truncated from the end of the log, or if the log is empty. A configuration deleted
// from the start of the log remains valid, because the snapshot contains it.
func (s *Store) forgetMembershipLocked() error {
	_, last, err := s.Bounds()
	if err != nil {
		return err
	}
	if last == 0 || (s.members != nil && s.members.Index > last) {
		s.members = nil
	}
	return nil
}

// checkKeptMembershipLocked is called when the log is kept although Raft has asked to delete it. It
// requests a Raft restart if the log has a newer configuration than the snapshot. If Raft has just
// installed that snapshot, it has adopted the older configuration and does not reread the log. If a
// new leader is replacing the entries instead, the restart is unnecessary but harmless.
func (s *Store) checkKeptMembershipLocked() error {
	c, err := s.membershipLocked()
	if err != nil {
		return s.fail(err)
	}
	if c.Index > s.begins.Load().Index {
		s.stale()
	}
	return nil
}
