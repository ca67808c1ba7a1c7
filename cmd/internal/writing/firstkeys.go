package writing

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/cmd/internal/reading"
	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/internal/base/loop"
	"github.com/cpctl/cpctl/internal/base/stall"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

const (
	// maxKeyChecks is the number of tenants whose keys a command checks or waits for. Generating RSA
	// keys for more would take minutes.
	maxKeyChecks = 50

	// maxKeyWait limits the wait for first keys, even without --timeout.
	maxKeyWait = time.Minute
)

// keyStatus sorts tenants by whether they have signing keys.
type keyStatus struct {
	manual    []string // have no keys, and someone must generate them
	automatic []string // have no keys yet, and the cluster will generate them
	generated []string // have keys and automatic rotation, so the keys may be only a moment old
	partial   bool     // there were too many tenants to check all
}

// readKeyStatus checks the given tenants, or all tenants if slugs is empty.
func readKeyStatus(ctx context.Context, c cli.Cluster, slugs []string) (keyStatus, error) {
	req := cluster.StateRequest{Tenants: slugs[:min(len(slugs), maxKeyChecks)], Kinds: []string{kinds.Tenant, kinds.Keyset}, Limit: 2 * maxKeyChecks}
	state, err := reading.Select(ctx, c, req)
	if err != nil {
		return keyStatus{}, err
	}

	found := keyStatus{partial: len(slugs) > maxKeyChecks || state.Omitted > 0}
	for i, o := range state.Objects {
		isLast := i == len(state.Objects)-1
		hasKeys := !isLast && state.Objects[i+1].Ref == store.Ref{Kind: kinds.Keyset, Tenant: o.Ref.Tenant}
		mayHaveKeys := isLast && state.Omitted > 0
		if o.Ref.Kind != kinds.Tenant || mayHaveKeys {
			continue
		}

		var tenant struct {
			KeyPolicy store.KeyPolicy `json:"key_policy"`
		}
		if err := json.Unmarshal(o.Document, &tenant); err != nil {
			return keyStatus{}, err
		}
		switch rotates := tenant.KeyPolicy.Rotates; {
		case rotates && hasKeys:
			found.generated = append(found.generated, o.Ref.Tenant)
		case rotates:
			found.automatic = append(found.automatic, o.Ref.Tenant)
		case !hasKeys:
			found.manual = append(found.manual, o.Ref.Tenant)
		}
	}
	return found, nil
}

// note tells the user how to generate keys for the tenants that will not get them automatically.
func (k keyStatus) note(e *cli.Env) {
	if len(k.manual) == 0 {
		return
	}
	who, slug := fmt.Sprintf("tenant %s has", k.manual[0]), k.manual[0]
	if len(k.manual) > 1 {
		who, slug = output.Plural(len(k.manual), "tenant")+" (see cpctl lint) have", "SLUG"
		if k.partial {
			who = "at least " + who
		}
	}
	e.Note("%s no signing keys and cannot issue tokens; set key_policy.auto_rotate to true, or run: cpctl key rotate -t %s", who, store.ShellWord(slug))
}

// NoteKeylessTenants prints a note if mirrors with the given tenants, or with all tenants if slugs is
// empty, would lack signing keys. The note is only advice, so errors are ignored.
func NoteKeylessTenants(ctx context.Context, e *cli.Env, c cli.Cluster, slugs []string) {
	ctx, cancel := context.WithTimeout(ctx, cli.Patience)
	defer cancel()
	found, _ := readKeyStatus(ctx, c, slugs)
	found.note(e)
}

// CheckKeys prints a note if any of the tenants that a command has changed cannot sign. With --wait, it
// also waits until automatically generated first keys are in effect. The change itself has succeeded,
// so a failure is only a warning.
func (w *Wait) CheckKeys(ctx context.Context, e *cli.Env, c cli.Cluster, slugs []string) {
	switch {
	case len(slugs) == 0:
	case !w.on:
		NoteKeylessTenants(ctx, e, c, slugs)
	default:
		if err := waitForKeys(ctx, e, c, slugs); err != nil {
			cli.Warn(e, cli.UnlessQuiet, "signing keys may not be in effect yet (%v); to list tenants without keys: cpctl lint", err)
		}
	}
}

func waitForKeys(ctx context.Context, e *cli.Env, c cli.Cluster, slugs []string) error {
	ctx, cancel := context.WithTimeout(stall.Fixed(ctx), maxKeyWait) // each poll is a download, but no progress
	defer cancel()
	found, err := readKeyStatus(ctx, c, slugs)
	if err != nil {
		return err
	}
	found.note(e)

	// The first tenants may already have their keys while later ones do not.
	for rest := slugs; len(rest) > maxKeyChecks && len(found.automatic) == 0 && len(found.generated) > 0; {
		rest = rest[maxKeyChecks:]
		more, err := readKeyStatus(ctx, c, rest)
		if err != nil {
			return err
		}
		found.automatic, found.generated = more.automatic, append(found.generated, more.generated...)
	}

	rotating := slices.Concat(found.automatic, found.generated)
	switch {
	case len(rotating) == 0:
		return nil
	case found.partial && len(found.automatic) > 0:
		return fmt.Errorf("--wait waits for the keys of at most %d tenants", maxKeyChecks)
	}

	for len(found.automatic) > 0 {
		if !loop.Sleep(ctx, minWaitRound) {
			return fmt.Errorf("the cluster is still generating them for %s", output.Plural(len(found.automatic), "tenant"))
		}
		if found, err = readKeyStatus(ctx, c, found.automatic); err != nil {
			return err
		}
	}
	keys := Wait{changes: changeSet{any: true, latest: true, tenants: rotating, allTenants: len(rotating) > maxWaitTenants}}
	return keys.Confirm(ctx, c)
}
