package node

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/test/support/files"
)

// killCopies saves the files that a kill would leave after each raft.db
// transaction, which the recording disk cannot see. It omits data/, which
// changes concurrently and is rebuilt at startup.
type killCopies struct {
	t    *testing.T
	dir  string
	base string
	left []string
}

// keep copies the data directory. The Raft log cannot change during the copy.
func (r *killCopies) keep() {
	to := filepath.Join(r.base, fmt.Sprint(len(r.left)))
	if err := os.Mkdir(to, 0o700); err != nil {
		r.t.Error(err)
		return
	}
	for _, name := range []string{"cluster.key", "founding.json", "node.json", "raft", "tls"} {
		from := filepath.Join(r.dir, name)
		if _, err := os.Lstat(from); err != nil {
			continue
		}
		if err := files.CopyDir(from, filepath.Join(to, name)); err != nil {
			r.t.Errorf("copying to %s: %v", to, err)
		}
	}
	r.left = append(r.left, to)
}

// A bootstrapping node that is killed after any log transaction becomes leader when
// restarted.
func TestBootstrapSurvivesAKillAfterEveryLogWrite(t *testing.T) {
	t.Parallel()
	base := memoryDir(t)
	r := &killCopies{t: t, dir: filepath.Join(base, "n1"), base: base}
	c := trioIn(t, r.dir)
	c.timeout = 100 * time.Millisecond
	c.logged = r.keep
	c.open("n1", false)
	c.leader()
	c.close("n1")
	if len(r.left) < 5 {
		t.Fatalf("only %d transactions were seen", len(r.left))
	}

	for i, dir := range r.left {
		t.Run(fmt.Sprintf("after %d transactions", i+1), func(t *testing.T) {
			again := trioIn(t, dir)
			again.timeout = c.timeout
			defer again.close("n1")
			again.open("n1", false)
			again.must(tenantNamed("acme"))
		})
	}
}

// heldFounding calls a hook before it applies the command that creates the cluster.
type heldFounding struct {
	raft.BatchingFSM
	do func(index uint64)
}

func (h heldFounding) ApplyBatch(entries []*raft.Log) []any {
	for _, e := range entries {
		if e.Type == raft.LogCommand && bytes.Contains(e.Data, []byte(mutation.SysFound)) {
			h.do(e.Index)
			break
		}
	}
	return h.BatchingFSM.ApplyBatch(entries)
}

// A node killed after logging the bootstrap command, but before applying it, finds the
// command in its log. It logs no warning, even if it has proposed a second one by
// then.
func TestBootstrapResumesFromTheLog(t *testing.T) {
	t.Parallel()
	base := memoryDir(t)
	r := &killCopies{t: t, dir: filepath.Join(base, "n1"), base: base}
	before := func(do func(index uint64)) map[string]func(raft.BatchingFSM) raft.BatchingFSM {
		var once sync.Once
		return map[string]func(raft.BatchingFSM) raft.BatchingFSM{"n1": func(f raft.BatchingFSM) raft.BatchingFSM {
			return heldFounding{f, func(index uint64) { once.Do(func() { do(index) }) }}
		}}
	}
	c := trioIn(t, r.dir)
	c.timeout = 100 * time.Millisecond
	c.between = before(func(uint64) { r.keep() })
	c.open("n1", false)
	c.leader()
	c.close("n1")

	again := trioIn(t, r.left[0])
	again.timeout = c.timeout
	said := new(journal)
	again.log = said.logger()
	written := make(chan uint64, 1)
	again.between = before(func(index uint64) {
		again.until("another founding in the log", func() error {
			again.mu.Lock()
			n := again.nodes["n1"]
			again.mu.Unlock()
			if n == nil {
				return errors.New("the node is not open yet")
			}
			last, err := n.logs.LastIndex()
			if err == nil && last < index+2 { // Raft also appends an entry for the new term
				err = fmt.Errorf("it ends at %d", last)
			}
			return err
		})
		written <- index
	})
	defer again.close("n1")
	again.open("n1", false)
	again.must(tenantNamed("acme"))
	if len(written) == 0 {
		t.Error("the founding was not in the log")
	}
	if log := said.String(); strings.Contains(log, "level=WARN") {
		t.Errorf("the log says\n%s", log)
	}
}
