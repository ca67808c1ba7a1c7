package audit

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/cmd/internal/writing"
	"github.com/cpctl/cpctl/internal/activity/audit"
	"github.com/cpctl/cpctl/internal/base/datadir"
	"github.com/cpctl/cpctl/internal/base/stall"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

// verified is the result for one log.
type verified struct {
	Node   string `json:"node"`   // name of the node, or the directory
	Silent string `json:"silent"` // why the member did not respond
	audit.Report

	// Holder names the member that stores this log, if it is a copy of a former member's log.
	Holder string `json:"holder,omitempty"`
}

// VerifyMembers makes every member verify its own log, and its copies of former members' logs.
func VerifyMembers(ctx context.Context, e *cli.Env, c cli.Cluster) error {
	nodes, former, err := members(ctx, c, cluster.AuditRequest{End: true, AllCopies: true})
	if err != nil {
		return err
	}

	logs := []verified{}
	var requests []cluster.AuditCheckRequest
	for _, n := range nodes {
		logs = append(logs, verified{Node: n.Name})
		requests = append(requests, cluster.AuditCheckRequest{Node: n.ID})
	}
	for _, f := range former {
		for _, holder := range f.Holders {
			logs = append(logs, verified{Node: f.Name, Holder: holder.Name})
			requests = append(requests, cluster.AuditCheckRequest{Node: f.ID, Holder: holder.ID})
		}
	}

	p := e.Progress(func() string { return "verifying" })
	for i, request := range requests {
		var reply *cluster.AuditCheckAnswer
		reply, err = c.AuditCheck(ctx, request)
		if err != nil {
			break
		}
		stall.Progress(ctx)
		logs[i].Silent, logs[i].Report = reply.Silent, reply.Report
	}

	p.Stop()
	if err != nil {
		return err
	}
	noteMissing(e, former, nil, len(former))
	return reportVerified(e, logs)
}

// VerifyDir verifies the files in a directory that no node is using.
func VerifyDir(e *cli.Env, dir string) error {
	if _, err := os.Stat(filepath.Join(dir, datadir.AuditDir)); err == nil {
		dir = filepath.Join(dir, datadir.AuditDir)
	}
	report, err := audit.Verify(dir)
	if errors.Is(err, fs.ErrNotExist) {
		reason := cli.FileReason(dir, err)
		if _, err := os.Stat(dir); err == nil {
			reason = dir + " contains no audit log: found neither audit/ nor audit*.jsonl"
		}
		return cli.Usagef("%s", reason).WithHint("--dir must be a data directory or a directory of audit*.jsonl files")
	}
	if err != nil {
		return err
	}
	return reportVerified(e, []verified{{Node: dir, Report: *report}})
}

// reportVerified prints the results and returns an error if a log is damaged or was not
// verified.
func reportVerified(e *cli.Env, logs []verified) error {
	var broken, silent error
	for _, l := range logs {
		switch {
		case l.Silent != "":
			silent = store.Errorf(store.CodeUnavailable, "the audit log of node %q was not verified", l.Node).WithHint("see: cpctl cluster status")
		case l.Fault != nil && broken == nil && l.Holder != "":
			broken = store.Errorf(store.CodeIntegrity, "node %q has a damaged copy of the audit log of %s: %s line %d: %s", l.Holder, l.Node, l.Fault.File, l.Fault.Line, l.Fault.Problem).
				WithHint("replace the copy's directory in audit/members/ with an intact copy from another member")
		case l.Fault != nil && broken == nil:
			broken = store.Errorf(store.CodeIntegrity, "the audit log of %s is damaged: %s line %d: %s", l.Node, l.Fault.File, l.Fault.Line, l.Fault.Problem).
				WithHint("compare the log with a copy stored elsewhere; the records before the reported line are intact")
		}
	}

	shown := showVerified(e, logs)
	if broken != nil {
		return broken
	}
	if silent != nil {
		return silent
	}
	return shown
}

// showVerified prints the results.
func showVerified(e *cli.Env, logs []verified) error {
	if e.PrintsDocuments() {
		return e.Document(writing.Document("audit_check", map[string]any{"logs": logs}))
	}

	e.Skimmable = true
	for _, l := range logs {
		text := "intact"
		switch {
		case l.Silent != "":
			text = "not verified: " + output.OneLine(l.Silent)
		case l.Fault != nil:
			text = fmt.Sprintf("damaged at %s line %d: %s", l.Fault.File, l.Fault.Line, l.Fault.Problem)
		case l.Lines > 0:
			text = fmt.Sprintf("intact: records %d to %d in %s, last hash %s", l.First, l.Last, output.Plural(l.Files, "file"), l.Hash)
		}

		if l.Holder != "" {
			text += "; this node is a former member, and its log was read from a copy on node/" + l.Holder
		}
		if l.Recovered > 0 {
			text += fmt.Sprintf("; the log was truncated %s after a crash", output.Plural(l.Recovered, "time"))
		}
		if l.Lost > 0 {
			text += fmt.Sprintf("; records were lost %s", output.Plural(l.Lost, "time"))
		}
		if l.Reopened > 0 {
			text += fmt.Sprintf("; audit.jsonl was moved, removed or replaced %s", output.Plural(l.Reopened, "time"))
		}
		if e.Flags.Output == output.FormatName {
			text = ""
		}
		name := l.Node
		if filepath.Base(name) == name {
			name = "node/" + name
		}
		if text != "" {
			name += " " + text
		}
		if err := e.Line(name); err != nil {
			return err
		}
	}

	return nil
}
