package recovery

import "github.com/cpctl/cpctl/pkg/store"

// checkBegunOnce returns an error if two directories of one cluster have unfinished recoveries,
// because each would become a separate cluster.
func checkBegunOnce(all []*Survivor) error {
	begun := map[string]*Survivor{}
	for _, s := range all {
		if s.Begun == 0 {
			continue
		}
		if first := begun[s.ClusterID]; first != nil {
			return store.Errorf(store.CodeRefused, "recoveries of the same cluster were started in both %s (generation %d) and %s (generation %d)", first.Dir, first.Begun, s.Dir, s.Begun).
				WithHint("only one can become the cluster: finish its recovery by passing only that --dir;\nnever start the other as it is: empty it and join it to the recovered cluster")
		}
		begun[s.ClusterID] = s
	}

	return nil
}

// checkOneCluster returns an error unless all directories belong to the same generation of the same
// cluster. It skips directories whose node.json is unreadable.
func checkOneCluster(all []*Survivor) error {
	var first *Survivor
	for _, s := range all {
		if s.self == nil {
			continue
		}
		if first == nil {
			first = s
			continue
		}

		switch {
		case s.ClusterID != first.ClusterID:
			return store.Errorf(store.CodeInvalid, "%s belongs to cluster %s, but %s belongs to cluster %s", s.Dir, s.ClusterID, first.Dir, first.ClusterID).
				WithHint("pass the directories of only one cluster at a time")
		case s.Generation != first.Generation:
			older, newer := s, first
			if older.Generation > newer.Generation {
				older, newer = newer, older
			}
			return store.Errorf(store.CodeInvalid, "%s belongs to generation %d of the cluster, but %s belongs to generation %d", older.Dir, older.Generation, newer.Dir, newer.Generation).
				WithHint("%s was dropped when the cluster was recovered; omit it, and never start it again", older.Dir)
		case s.Recovery != first.Recovery:
			return store.Errorf(store.CodeInvalid, "%s and %s were recovered independently as generation %d", first.Dir, s.Dir, s.Generation).
				WithHint("only one can be the cluster: keep one, then stop the other, empty it and join it to the first")
		}
	}

	return nil
}

// differing returns pairs of intact directories that have the same last entry but different states.
// Directories with the same last entry must be adjacent in ranked.
func differing(ranked []*Survivor) (pairs [][2]*Survivor) {
	var first *Survivor
	for _, s := range ranked {
		if !s.Whole() {
			continue
		}
		if first == nil || s.LastTerm != first.LastTerm || s.LastIndex != first.LastIndex {
			first = s
			continue
		}
		if s.Image.Index == first.Image.Index && s.Image.StateDigest() != first.Image.StateDigest() {
			pairs = append(pairs, [2]*Survivor{first, s})
		}
	}

	return pairs
}
