package recovery

import (
	"cmp"

	"github.com/cpctl/cpctl/internal/node/recovery"
	"github.com/cpctl/cpctl/pkg/store"
)

// planDocument is the JSON output of "recover plan".
type planDocument struct {
	FormatVersion string          `json:"format_version"`
	Kind          string          `json:"kind"` // always "recovery_plan"
	ClusterID     string          `json:"cluster_id"`
	Generation    uint64          `json:"generation"`
	Directories   []planDirectory `json:"directories"`
	Best          string          `json:"best,omitempty"` // path of the best directory
	Why           string          `json:"why,omitempty"`
	Chosen        string          `json:"chosen,omitempty"` // directory chosen with --node, unless it is the best one
	Voters        int             `json:"voters,omitempty"` // number of voters; 0 if unknown because every directory is damaged
	Missing       []string        `json:"missing"`          // names of the voters whose directories are missing
	Majority      bool            `json:"majority"`
	Forked        bool            `json:"forked,omitempty"`
	Answering     []planPeer      `json:"answering"` // running nodes
	Differ        [][2]string     `json:"differ"`    // directories with the same last entry but different states
	Unsure        int             `json:"unsure"`
	Lost          []planLoss      `json:"lost"`
	Next          []string        `json:"next"` // commands to run next
}

type planPeer struct {
	Node       string `json:"node"`
	Address    string `json:"address"`
	Generation uint64 `json:"generation"`
}

type planDirectory struct {
	Dir           string     `json:"dir"`
	Node          string     `json:"node"`
	NodeID        string     `json:"node_id"`
	ClusterID     string     `json:"cluster_id"`
	Generation    uint64     `json:"generation"`
	Voter         *bool      `json:"voter,omitempty"` // nil if the node's log cannot be read
	LastTerm      uint64     `json:"last_term"`
	LastIndex     uint64     `json:"last_index"`
	SnapshotIndex uint64     `json:"snapshot_index"`
	ShownIndex    uint64     `json:"shown_index"`
	Revision      uint64     `json:"revision"`
	Digest        string     `json:"digest"`
	StateDigest   string     `json:"state_digest"`
	LastCommandAt store.Time `json:"last_command_at"`
	Whole         bool       `json:"whole"`
	KeyOpens      bool       `json:"cluster_key_opens"`
	Faults        []string   `json:"faults"`
}

type planLoss struct {
	Dir          string `json:"dir"`
	Node         string `json:"node"`
	From         uint64 `json:"from"`
	To           uint64 `json:"to"`
	Acknowledged string `json:"acknowledged"` // yes, no, unknown
}

func planOf(o *recovery.Outlook) *planDocument {
	p := &planDocument{FormatVersion: store.FormatVersion, Kind: "recovery_plan", Why: o.Why, Voters: o.Voters, Majority: o.Majority, Forked: o.Forked, Unsure: o.Unsure,
		Directories: []planDirectory{}, Missing: []string{}, Answering: []planPeer{}, Differ: [][2]string{}, Next: []string{}}
	for _, s := range o.All {
		p.ClusterID, p.Generation = cmp.Or(p.ClusterID, s.ClusterID), cmp.Or(p.Generation, s.Generation)
		d := planDirectory{Dir: s.Dir, Node: s.Name, NodeID: s.NodeID, ClusterID: s.ClusterID, Generation: s.Generation,
			LastTerm: s.LastTerm, LastIndex: s.LastIndex, SnapshotIndex: s.Snapshot, ShownIndex: s.Shown,
			Whole: s.Intact(), KeyOpens: s.Image != nil && s.Sealed == "", Faults: faultsOf(s)}
		if s.Image != nil {
			d.Voter = new(s.Votes())
			d.Revision = s.Image.Revision()
			d.Digest = s.Image.DataDigest()
			d.StateDigest = s.Image.StateDigest()
			d.LastCommandAt = s.Image.Counters().Time
		}
		p.Directories = append(p.Directories, d)
	}

	for _, m := range o.Missing {
		p.Missing = append(p.Missing, cmp.Or(m.Name, m.ID))
	}
	for _, a := range o.Answers {
		p.Answering = append(p.Answering, planPeer{a.Name, a.Address, a.Generation})
	}

	for _, d := range o.Differ {
		p.Differ = append(p.Differ, [2]string{d[0].Dir, d[1].Dir})
	}
	p.Lost = lossesOf(o)
	if o.Best != nil {
		p.Best, p.Next = o.Best.Dir, nextCommands(o)
	}
	if o.Chosen != nil {
		p.Chosen = o.Chosen.Dir
	}

	return p
}

func lossesOf(o *recovery.Outlook) []planLoss {
	all := []planLoss{}
	for _, l := range o.Lost {
		acknowledged := map[bool]string{true: "no", false: "unknown"}[l.Never]
		if l.Acknowledged {
			acknowledged = "yes"
		}
		all = append(all, planLoss{l.Of.Dir, l.Of.Name, l.From, l.To, acknowledged})
	}

	return all
}

func faultsOf(s *recovery.Survivor) []string {
	faults := append([]string{}, s.Faults...)
	if s.Sealed != "" {
		faults = append(faults, s.Sealed)
	}
	return faults
}
