package members

import (
	"bytes"
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/internal/node/nodedir"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// A joining node keeps its ID and key across retries, unless its name changes or its
// saved record is damaged.
func TestJoiningNodeGetsANewIdentityAfterARename(t *testing.T) {
	dir, err := nodedir.Open(disk.Or(nil), filepath.Join(t.TempDir(), "n2"), false)
	if err != nil {
		t.Fatal(err)
	}
	defer dir.Close()
	n := Applicant{Dir: dir, Log: slog.New(slog.DiscardHandler)}
	ask := func(name string) (wantedIdentity, string) {
		t.Helper()
		n.Name = name
		me, csr, err := n.wantedIdentity()
		if err != nil {
			t.Fatal(err)
		}
		key, err := pki.CSRKey(csr)
		if err != nil {
			t.Fatal(err)
		}
		return me, key
	}
	first, firstKey := ask("n2")
	if again, key := ask("n2"); again != first || key != firstKey {
		t.Errorf("asks as %s with the key %s, and before as %s with %s", again.NodeID, key, first.NodeID, firstKey)
	}
	other, key := ask("n3")
	assert.NotEqual(t, first.NodeID, other.NodeID, "another name needs another node ID")
	assert.NotEqual(t, firstKey, key, "another name needs another key")
	assert.Equal(t, "n3", other.Name)
	file := dir.File(ApplicantFile)
	b, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(file, bytes.Replace(b, []byte("n3"), []byte("n2"), 1), 0o600); err != nil {
		t.Fatal(err)
	}
	if damaged, _ := ask("n2"); damaged.NodeID == other.NodeID {
		t.Error("the damaged record was used")
	}
}

// lateJoiner fails its first enrollment as a client does that cannot connect.
type lateJoiner struct {
	Joiner
	failed bool
}

func (j *lateJoiner) Enrol(context.Context, cluster.EnrolRequest) (*cluster.Enrolment, error) {
	if j.failed {
		return new(cluster.Enrolment), nil
	}
	j.failed = true
	return nil, store.Errorf(store.CodeUnavailable, "cannot connect after 10s").WithHint("connection refused")
}

func TestJoiningNodeLogsWhyItCannotConnect(t *testing.T) {
	var log bytes.Buffer
	a := Applicant{Joiner: new(lateJoiner), Log: slog.New(slog.NewTextHandler(&log, nil))}
	if _, err := a.askToEnrol(t.Context(), cluster.EnrolRequest{}); err != nil {
		t.Fatal(err)
	}
	if got := strings.Count(log.String(), "connection refused"); got != 1 {
		t.Errorf("the log has the cause %d times, want once:\n%s", got, &log)
	}
}
