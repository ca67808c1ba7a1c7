package write

import (
	"cmp"
	"context"
	"encoding/json"

	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/internal/node/core"
	"github.com/cpctl/cpctl/internal/node/prepare"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

const (
	// keyImportSetting is the name of the cluster setting that stores [cluster.Policy.KeyImport].
	keyImportSetting = "key_import"

	settingsBusy = "another change of the cluster's settings is in progress"
)

// storedPolicy returns the policy that an admin has set. Its fields are empty if nobody has.
func storedPolicy(img *store.Image) (policy cluster.Policy) {
	prepare.Setting(img, keyImportSetting, &policy.KeyImport)
	return policy
}

// policyOf returns the policy that is in effect in a state.
func policyOf(img *store.Image) cluster.Policy {
	return cluster.Policy{KeyImport: cmp.Or(storedPolicy(img).KeyImport, cluster.KeyImportAdmins)}
}

// checkPolicy returns an error if the cluster's policy forbids a request that the actor's role allows.
func checkPolicy(img *store.Image, req *mutation.Request, by access.Actor) error {
	if req.Op != mutation.OpKeyImport || by.Role == access.Admin || policyOf(img).KeyImport == cluster.KeyImportOperators {
		return nil
	}
	return store.Errorf(store.CodeDenied, "%s may not import signing keys: the cluster's policy restricts imports to admins", by).
		WithHint("ask an admin to import the key or to run \"cpctl cluster policy --key-import operators\", or generate one: cpctl key rotate -t %s", store.ShellWord(req.Tenant))
}

// Policy returns the cluster's policy. If the request contains a new policy, it is stored first.
// Policy runs only on the leader.
func (w *Writer) Policy(ctx context.Context, req cluster.PolicyRequest, by access.Actor) (*cluster.PolicyAnswer, error) {
	if err := w.checkPolicyRequest(ctx, req, by); err != nil {
		return nil, err
	}
	if err := w.settingsLock.Lock(ctx, settingsBusy); err != nil {
		return nil, err
	}
	defer w.settingsLock.Unlock()
	if err := w.Node.ConfirmLeadership(ctx); err != nil {
		return nil, err
	}

	img := w.Node.Image()
	answer := &cluster.PolicyAnswer{Policy: policyOf(img), DryRun: req.DryRun, Index: img.Index}
	if req.Set == nil {
		return answer, nil
	}

	// A retry must not revert what another admin has set since the first attempt.
	if earlier := img.Request(req.RequestID); earlier != nil {
		if earlier.Op != string(mutation.SysSettings) {
			return nil, store.Errorf(store.CodeRequestReused, "request ID %s was already used for another change (%s)", req.RequestID, earlier.Op)
		}
		answer.Changed, answer.Index = true, earlier.Index
		return answer, nil
	}
	if *req.Set == storedPolicy(img) { // a default is stored too, because that of another version may differ
		return answer, nil
	}

	answer.Policy, answer.Changed = *req.Set, true
	var err error
	if !req.DryRun {
		answer.Index, err = w.putSetting(ctx, req.RequestID, by.String(), keyImportSetting, req.Set.KeyImport)
	}
	if err != nil {
		return nil, err
	}
	return answer, nil
}

// checkPolicyRequest checks the actor's rights and the request's fields.
func (w *Writer) checkPolicyRequest(ctx context.Context, req cluster.PolicyRequest, by access.Actor) error {
	if req.Set == nil {
		return core.MayDo(ctx, w.Node, by, access.Read, by.Tenant)
	}
	if err := core.MayDo(ctx, w.Node, by, access.Policy, ""); err != nil {
		return err
	}
	if err := store.CheckRequestID(req.RequestID); err != nil {
		return store.Errorf(store.CodeInvalid, "%v", err)
	}
	if who := req.Set.KeyImport; who != cluster.KeyImportOperators && who != cluster.KeyImportAdmins {
		return store.Errorf(store.CodeInvalid, "key_import must be %s or %s, not %q", cluster.KeyImportOperators, cluster.KeyImportAdmins, who)
	}
	return nil
}

// putSetting commits a cluster setting and returns its log index. The caller holds settingsLock.
func (w *Writer) putSetting(ctx context.Context, requestID, actor, name string, value any) (index uint64, err error) {
	encoded, err := json.Marshal(value)
	if err != nil {
		return 0, err
	}
	change, err := clusterinfo.NewSystemMutation(mutation.SysSettings, mutation.Settings{Set: map[string]json.RawMessage{name: encoded}})
	if err != nil {
		return 0, err
	}
	_, index, err = w.Node.ProposeOwn(ctx, requestID, actor, change)
	return index, err
}
