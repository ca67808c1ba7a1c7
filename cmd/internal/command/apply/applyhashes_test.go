package apply

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/clitest"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/plan"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/pkg/store"
)

// manySecrets returns a manifest file with a tenant and clients+1 secrets, and a cluster that lacks all but one of them.
func manySecrets(t *testing.T, clients int) (w *clitest.World, file string) {
	dir := t.TempDir()
	manifests := strings.Builder{}
	manifests.WriteString("kind: tenant\nslug: acme\n")
	w = clitest.NewWorld()
	w.Applied.Created = clients
	for i := range clients + 1 {
		secret := filepath.Join(dir, fmt.Sprint(i, ".secret"))
		if err := os.WriteFile(secret, fmt.Appendf(nil, "the secret of client %d\n", i), 0o600); err != nil {
			t.Fatal(err)
		}
		fmt.Fprintf(&manifests, "---\nkind: client\ntenant: acme\nclient_id: app-%d\nclient_secret: {file: %s}\n", i, secret)
		if i > 0 { // the first client's secret is unchanged
			w.Applied.Objects = append(w.Applied.Objects, plan.Object{Action: plan.Create, Name: fmt.Sprint("client/acme/app-", i)})
		}
	}
	file = filepath.Join(dir, "all.yaml")
	if err := os.WriteFile(file, []byte(manifests.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	return w, file
}

// Computing thousands of slow hashes in one request would exceed the request timeout.
func TestApplyHashesSecretsInBatches(t *testing.T) {
	w, file := manySecrets(t, 2*secretsAtOnce+20)
	r := w.Run("apply", "-f", file)
	require.Equal(t, 0, r.Code, r.Err)
	var steps []string
	for i, a := range w.Applies {
		steps = append(steps, fmt.Sprintf("%d dry=%v hash=%v", w.Sizes[i], a.DryRun, a.HashSecrets))
	}
	want := []string{"122 dry=true hash=false", "51 dry=true hash=true", "51 dry=true hash=true", "21 dry=true hash=true", "122 dry=false hash=false"}
	if strings.Join(steps, "\n") != strings.Join(want, "\n") {
		t.Errorf("steps:\n%s\nwant:\n%s", strings.Join(steps, "\n"), strings.Join(want, "\n"))
	}

	// The leader may change while secrets are being hashed, so a slow round of hashing is
	// repeated. Here the first two rounds take a minute each.
	w.Applies = nil
	clock := func(env *cli.Env) {
		env.Now = func() time.Time { return clitest.Now.Add(time.Duration(min(len(w.Applies), 7)) * 20 * time.Second) }
	}
	if r := w.With(clock, "apply", "-f", file); r.Code != 0 || len(w.Applies) != 1+3*3+1 {
		t.Errorf("%d calls, want three rounds of three between the comparison and the apply: %+v", len(w.Applies), r)
	}
}

// slowLeader times out if a request asks it to hash more than limit secrets.
type slowLeader struct {
	*clitest.Fake
	limit    int
	hashed   map[string]bool // by client
	timeouts int
}

func (l *slowLeader) Apply(ctx context.Context, wanted []plan.Wanted, args cluster.ApplyRequest) (*cluster.Applied, error) {
	if args.HashSecrets {
		clients := slices.DeleteFunc(slices.Clone(wanted), func(w plan.Wanted) bool { return w.Secret == nil })
		if len(clients) > l.limit {
			l.timeouts++
			return nil, store.Errorf(store.CodeUnavailable, "timed out")
		}
		for _, w := range clients {
			l.hashed[w.Name] = true
		}
	}
	return l.Fake.Apply(ctx, wanted, args)
}

func TestApplyShrinksBatchesForASlowLeader(t *testing.T) {
	const clients = 2*secretsAtOnce + 7
	for name, c := range map[string]struct {
		limit                  int
		flags                  []string
		exit, hashed, timeouts int
	}{
		"slow":             {limit: 20, hashed: clients, timeouts: 1},
		"very slow":        {limit: 2, hashed: clients, timeouts: 2},
		"down":             {limit: 0, exit: 10, timeouts: 3},
		"explicit timeout": {limit: 20, flags: []string{"--timeout", "30s"}, exit: 10, timeouts: 1},
	} {
		t.Run(name, func(t *testing.T) {
			w, file := manySecrets(t, clients)
			leader := &slowLeader{Fake: w.Fake, limit: c.limit, hashed: map[string]bool{}}
			dial := func(env *cli.Env) { env.Dial = func(rpc.Options) cli.Cluster { return leader } }
			r := w.With(dial, append([]string{"apply", "-f", file}, c.flags...)...)
			assert.Equal(t, c.exit, r.Code, r.Err)
			assert.Equal(t, c.hashed, len(leader.hashed), "hashes")
			assert.Equal(t, c.timeouts, leader.timeouts, "timeouts")
		})
	}
}
