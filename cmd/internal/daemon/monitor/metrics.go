package monitor

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/VictoriaMetrics/metrics"

	"github.com/cpctl/cpctl/pkg/cluster"
)

// labelText is how the text format of Prometheus writes the value of a label.
var labelText = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`)

// families writes metrics with all their samples in the text format of Prometheus.
type families struct{ to io.Writer }

// begin writes what comes before the samples of a metric.
func (f families) begin(name, kind, help string) string {
	name = "cpctl_" + name
	fmt.Fprintf(f.to, "# HELP %s %s\n# TYPE %s %s\n", name, help, name, kind)
	return name
}

// sample writes one value, with names and values of labels.
func (f families) sample(name string, value float64, labels []string) {
	var pairs []string
	for i := 0; i < len(labels); i += 2 {
		pairs = append(pairs, labels[i]+`="`+labelText.Replace(labels[i+1])+`"`)
	}
	if len(pairs) > 0 {
		name += "{" + strings.Join(pairs, ",") + "}"
	}
	metrics.WriteGaugeFloat64(f.to, name, value) // of any kind: it is a name and a number
}

// gauge begins a metric. What it returns writes a sample.
func (f families) gauge(name, help string) func(value float64, labels ...string) {
	name = f.begin(name, "gauge", help)
	return func(value float64, labels ...string) { f.sample(name, value, labels) }
}

// summary begins a metric of how often something was done and how long it took.
func (f families) summary(name, help string) func(t total, labels ...string) {
	name = f.begin(name, "summary", help)
	return func(t total, labels ...string) {
		f.sample(name+"_count", float64(t.count), labels)
		f.sample(name+"_sum", t.took.Seconds(), labels)
	}
}

const upHelp = "Whether the node answers questions about its state."

// writeMetrics asks the node for its status, and writes it with the figures of the process.
func writeMetrics(ctx context.Context, to io.Writer, o Options, n *Running) {
	g := families{to}
	one := func(name, help string, value float64) { g.gauge(name, help)(value) }

	// 1. Figures that need no node.
	g.gauge("build_info", "Always 1; the version is in the label.")(1, "version", o.Version)
	if o.Requests != nil {
		o.Requests.write(g)
	}
	metrics.WriteProcessMetrics(to)
	if n == nil {
		one("up", upHelp, 0)
		return
	}
	if n.Backup != nil {
		last := 0.0
		at, fault := n.Backup()
		if !at.IsZero() {
			last = float64(at.Unix())
		}
		one("backup_last_success_timestamp_seconds", "When the last good backup of this node was made and copied; 0: never.", last)
		one("backup_interval_seconds", "Time between two backups of this node, as --backup-every says.", n.Every.Seconds())
		one("backup_failing", "Whether the last attempt to make a backup, or to copy it, has failed.", number(fault != ""))
	}
	if n.Figures != nil {
		own := n.Figures()
		g.summary("log_append_duration_seconds", "Appends to raft's log, until they are on the disk.")(total{own.LogAppends, own.LogAppendTime})
		one("certificate_expiry_timestamp_seconds", "When the certificate of this node ends. It is renewed before.", float64(own.CertificateEnd.Unix()))
		one("keys_due", "Tenants whose signing key is older than key_policy wants it, or is missing though keys rotate automatically.",
			float64(own.KeysDue))
		g.sample(g.begin("audit_lines_lost_total", "counter", "Lines of the audit log that could not be written."), float64(own.AuditLost), nil)
		g.sample(g.begin("history_lost_total", "counter", "Changes that this node could not write into its history. It gets them from other nodes."), float64(own.HistoryLost), nil)
	}

	// 2. The cluster as the node sees it.
	s, err := n.Node.Status(ctx)
	one("up", upHelp, number(err == nil))
	if err != nil {
		return
	}
	h, err := n.Node.Health(ctx, false)
	one("ready", "Whether a change through this node would succeed now, as /readyz says.", number(err == nil && h.Ready))
	one("has_leader", "Whether this node knows a leader.", number(s.Leader != ""))
	one("is_leader", "Whether this node leads.", number(s.Leader == n.Name))
	one("raft_term", "Term of raft.", float64(s.Term))
	one("raft_commit_index", "Index of the last committed log entry that this node knows.", float64(s.CommitIndex))
	one("failure_tolerance", "How many voters may fail now before changes stop.", float64(s.CanLose))
	objects := g.gauge("objects", "Objects in the state, by kind.")
	objects(float64(s.Counts.Tenants), "kind", "tenant")
	objects(float64(s.Counts.Clients), "kind", "client")
	objects(float64(s.Counts.Scopes), "kind", "scope")
	objects(float64(s.Counts.Keys), "kind", "key")
	g.members(s.Nodes)
	ending := g.gauge("certificate_ending_timestamp_seconds",
		"When a certificate of a node or a person ends that should have been renewed; none if all is well.")
	for _, c := range s.Ending {
		ending(float64(c.NotAfter.Std().Unix()), "role", c.Role, "name", c.Name)
	}

	// 3. What only the node can say of itself.
	for _, own := range s.Nodes {
		if own.Name == n.Name {
			one("applied_index", "Index of the last log entry in the state of this node.", float64(own.AppliedIndex))
			one("published_index", "Index of the last log entry in the files of this node.", float64(own.PublishedIndex))
			one("revision", "Revision of the state of this node.", float64(own.Revision))
			one("clock_skew_seconds", "How far the clock of this node is ahead of the voters' median; 0 if it is close.",
				(time.Duration(own.ClockSkewMS) * time.Millisecond).Seconds())
		}
	}
}

func (g families) members(nodes []cluster.NodeStatus) {
	state := g.gauge("member_state", "1 for the state in which this node sees a member: alive, degraded or lost.")
	for _, n := range nodes {
		state(1, "member", n.Name, "state", n.State, "reason", n.Reason)
	}
	lag := g.gauge("member_lag_entries", "Log entries by which a member is behind.")
	for _, n := range nodes {
		lag(float64(n.Lag), "member", n.Name)
	}
}

func number(b bool) float64 {
	if b {
		return 1
	}
	return 0
}
