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
				WithHint("only one directory can become the cluster: choose one, and finish its recovery by passing only that --dir;\ndo not start a node on the other directory until you have emptied it, then join that node to the recovered cluster")
		}
		begun[s.ClusterID] = s
	}

	return nil
}

// checkOneCluster returns an error unless all directories belong to the same cluster and have been
// through the same disaster recoveries (the same generation). It skips directories whose node.json
// is unreadable.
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
			return store.Errorf(store.CodeInvalid, "%s (generation %d) predates a recovery of the cluster, but %s (generation %d) belongs to the recovered cluster", older.Dir, older.Generation, newer.Dir, newer.Generation).
				WithHint("%s is not part of the recovered cluster; omit this directory, and never start a node on it again", older.Dir)
		case s.Recovery != first.Recovery:
			return store.Errorf(store.CodeInvalid, "%s and %s come from two separate recoveries of the same cluster (both are generation %d)", first.Dir, s.Dir, s.Generation).
				WithHint("only one can remain the cluster: stop the other node, move the contents of its data directory aside, and join it to the cluster that you keep")
		}
	}

	return nil
}

// differing returns pairs of intact directories that have the same last entry but different states.
// Directories with the same last entry must be adjacent in ranked.
func differing(ranked []*Survivor) (pairs [][2]*Survivor) {
	var first *Survivor
	for _, s := range ranked {
		if !s.Intact() {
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
