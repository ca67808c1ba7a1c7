package confirm

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/internal/base/loop"
	"github.com/cpctl/cpctl/internal/base/stall"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

const (
	// maxKeyChecks is the number of tenants whose keys one request checks.
	maxKeyChecks = 50

	// minKeyPause is the first delay between checks. Keys other than RSA follow their tenant within one log entry.
	minKeyPause = 2 * time.Millisecond
)

// KeyStatus sorts tenants by whether they have signing keys.
type KeyStatus struct {
	Manual    []string // have no keys, and someone must generate them
	automatic []string // have no keys yet, and the cluster will generate them
	generated []string // have keys and automatic rotation, so the keys may be only a moment old
	Partial   bool     // not all tenants were checked
}

// ReadKeyStatus checks the given tenants, or the first ones of the cluster if slugs is empty. After an error, the
// result covers the tenants that were checked until then.
func ReadKeyStatus(ctx context.Context, c Cluster, slugs []string) (found KeyStatus, err error) {
	if len(slugs) == 0 {
		err = found.read(ctx, c, nil)
		return found, err
	}
	for batch := range slices.Chunk(slugs, maxKeyChecks) {
		if err := found.read(ctx, c, batch); err != nil {
			found.Partial = true
			return found, err
		}
	}
	return found, nil
}

// read adds up to [maxKeyChecks] tenants to k.
func (k *KeyStatus) read(ctx context.Context, c Cluster, slugs []string) error {
	req := cluster.StateRequest{Tenants: slugs, Kinds: []string{kinds.Tenant, kinds.Keyset}, Limit: 2 * maxKeyChecks}
	state, err := c.State(ctx, req)
	if err != nil {
		return err
	}

	docs := make([]struct {
		Kind      string          `json:"kind"`
		Slug      string          `json:"slug"`   // of a tenant
		Tenant    string          `json:"tenant"` // of a keyset
		KeyPolicy store.KeyPolicy `json:"key_policy"`
	}, len(state.Items))
	for i, item := range state.Items {
		if err := json.Unmarshal(item.Document, &docs[i]); err != nil {
			return err
		}
	}

	k.Partial = k.Partial || state.Omitted > 0
	for i, doc := range docs {
		isLast := i == len(docs)-1
		hasKeys := !isLast && docs[i+1].Kind == kinds.Keyset && docs[i+1].Tenant == doc.Slug
		mayHaveKeys := isLast && state.Omitted > 0
		if doc.Kind != kinds.Tenant || mayHaveKeys {
			continue
		}

		switch rotates := doc.KeyPolicy.Rotates; {
		case rotates && hasKeys:
			k.generated = append(k.generated, doc.Slug)
		case rotates:
			k.automatic = append(k.automatic, doc.Slug)
		case !hasKeys:
			k.Manual = append(k.Manual, doc.Slug)
		}
	}
	return nil
}

// FirstKeys waits until the keys that the cluster generates for the given tenants exist and are in effect.
func FirstKeys(ctx context.Context, c Cluster, slugs []string, rule Rule) error {
	rotating, err := awaitKeys(ctx, c, slugs)
	if err != nil || len(rotating) == 0 {
		return err
	}

	req := cluster.WaitRequest{Tenants: rotating}
	if len(rotating) > MaxTenants {
		req = cluster.WaitRequest{AllTenants: true}
	}
	_, err = Change(stall.Fixed(ctx), c, req, rule)
	return err
}

// awaitKeys waits until those of the given tenants that have automatic rotation have keys, and returns them. RSA
// keys for many tenants take minutes, so each tenant that gets its keys restarts the default timeout.
func awaitKeys(ctx context.Context, c Cluster, missing []string) (rotating []string, err error) {
	for began := time.Now(); len(missing) > 0; {
		found, err := ReadKeyStatus(stall.Fixed(ctx), c, missing) // a poll is a download, but no progress
		if err != nil {
			return nil, unconfirmedKeysError(missing, err)
		}
		if len(found.automatic) < len(missing) {
			stall.Progress(ctx)
		}
		rotating, missing = append(rotating, found.generated...), found.automatic

		// The pause grows with the time waited, so that it adds little to a short wait, and a long one causes little load.
		requests := time.Duration(1 + len(missing)/maxKeyChecks)
		pause := min(max(time.Since(began)/4, minKeyPause), requests*minWaitRound, waitRound)
		if len(missing) > 0 && !loop.Sleep(ctx, pause) {
			return nil, unconfirmedKeysError(missing, nil)
		}
	}
	return rotating, nil
}

// unconfirmedKeysError is the error of a wait that ends before the tenants have keys. cause is nil after a timeout.
func unconfirmedKeysError(slugs []string, cause error) error {
	message := fmt.Sprintf("the change was applied, but the first signing keys of %s are not confirmed", plural(len(slugs), "tenant"))
	if cause != nil {
		message += ": " + cause.Error()
	}
	return store.Errorf(store.CodeUnavailable, "%s", message).
		WithHint("the leader generates them in the background; to list tenants without keys: cpctl lint")
}
