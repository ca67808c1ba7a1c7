package certs

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/cpctl/cpctl/internal/activity/audit"
	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/internal/node/core"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// A CA rotation has three steps. announce creates the next CA, which the members trust in addition
// to the current one. switchAuthority activates the next CA once all members trust it. retire stops
// trusting the previous CA.

// rolloverTimeout bounds one automatic step.
const rolloverTimeout = 10 * time.Second

// Rotate starts a CA rotation, reports its progress, or finishes it.
func (i *Issuer) Rotate(ctx context.Context, req cluster.RotateRequest, by access.Actor) (*cluster.Authorities, error) {
	if err := core.MayDo(ctx, i.Node, by, access.Rotate, ""); err != nil {
		return nil, err
	}

	i.rollover.Lock()
	defer i.rollover.Unlock()
	f := clusterinfo.ClusterInfo(i.Node.Image())
	var err error
	switch {
	case req.Look, i.isSuperseded(req):
	case req.Retire:
		err = i.retire(ctx, f, req.Force, by)
	case f.OldCA != "":
		err = store.Errorf(store.CodeRefused, "a CA rotation is in progress: the previous CA is still trusted").
			WithHint("finish it first: cpctl cluster rotate-ca --retire")
	case f.NextCA == "":
		err = i.announce(ctx, f, by.String())
	}
	if err != nil && !i.isSuperseded(req) { // an earlier attempt may have been committed just before this one
		return nil, err
	}

	a := i.authorities()
	if f.OldCA != "" || a.Phase != cluster.CAOne {
		i.addOutdatedTrusts(a)
	}
	return a, nil
}

// isSuperseded reports whether a rotation has started since the caller read the CA that req names. If so, the
// requested step has been taken, because a rotation can start only once the one before it is finished.
func (i *Issuer) isSuperseded(req cluster.RotateRequest) bool {
	return req.Newest != "" && req.Newest != NewestAuthority(clusterinfo.ClusterInfo(i.Node.Image()))
}

// NewestAuthority returns the ID of the next CA if one is announced, and otherwise of the active CA.
func NewestAuthority(f mutation.Found) string { return pki.AuthorityID([]byte(cmp.Or(f.NextCA, f.CA))) }

// addOutdatedTrusts adds the trusts whose callers may not have the fingerprint of the newest CA. They
// do not block the retirement of the previous CA, because the cluster cannot tell when the callers
// have been updated.
func (i *Issuer) addOutdatedTrusts(a *cluster.Authorities) {
	img := i.Node.Image()
	f := clusterinfo.ClusterInfo(img)
	newest := NewestAuthority(f)
	for doc := range img.Scan(applier.TrustsPrefix) {
		var t mutation.TrustRecord
		if img.System(doc.Path, &t) && t.Authority != newest {
			a.Trusts = append(a.Trusts, t.Name)
		}
	}
	if fingerprints := pki.FormatFingerprints(f.CA, f.NextCA); len(a.Trusts) > 0 {
		a.Fingerprint = fingerprints[len(fingerprints)-1]
	}
}

// authorities returns the progress of the CA rotation.
func (i *Issuer) authorities() *cluster.Authorities {
	f := clusterinfo.ClusterInfo(i.Node.Image())
	a := &cluster.Authorities{Phase: cluster.CAOne, Signs: pki.AuthorityID([]byte(f.CA)), Waiting: []string{}}
	switch {
	case f.NextCA != "":
		a.Phase = cluster.CAAnnounced
		a.Other = pki.AuthorityID([]byte(f.NextCA))
		a.Waiting = i.membersLackingCA(f)
	case f.OldCA != "":
		a.Phase = cluster.CASwitched
		a.Other = pki.AuthorityID([]byte(f.OldCA))
	}

	return a
}

// announce creates the next CA and commits it to the log.
func (i *Issuer) announce(ctx context.Context, f mutation.Found, by string) error {
	// 1. Create the next CA and cross-sign it with the current one.
	img := i.Node.Image()
	now := i.Clock()
	before, err := clusterinfo.Authority(img, i.ClusterKeys())
	if err != nil {
		return err
	}

	next, err := pki.NewAuthority(f.ClusterID, now)
	if err != nil {
		return err
	}

	cross, err := before.Introduce(next, now)
	if err != nil {
		return err
	}

	// 2. Encrypt its private key with the cluster key.
	private, err := next.PrivateKey()
	if err != nil {
		return err
	}

	key, err := i.SealingKey(img)
	if err != nil {
		return err
	}

	sealed, err := key.Seal(private, clusterinfo.AuthorityLabel, f.ClusterID)
	if err != nil {
		return err
	}

	// 3. Record both.
	i.Log.Info("starting a CA rotation", "from", before.ID(), "to", next.ID(), "by", by)
	return i.changeAuthority(ctx, by, mutation.Succession{
		Step:  mutation.CAAnnounce,
		CA:    string(next.CertPEM()),
		CAKey: &sealed,
		Cross: string(cross),
	})
}

// AdvanceRollover performs the automatic steps of a CA rotation on the leader.
func (i *Issuer) AdvanceRollover(ctx context.Context) {
	i.switchAuthority(ctx)
	i.replaceInvalidCA(ctx)
}

// switchAuthority activates the next CA once every member trusts it. A member that did not trust it
// yet would reject the new certificates of the other members.
func (i *Issuer) switchAuthority(ctx context.Context) {
	f := clusterinfo.ClusterInfo(i.Node.Image())
	if f.NextCA == "" || len(i.membersLackingCA(f)) > 0 {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, rolloverTimeout)
	defer cancel()
	if err := i.changeAuthority(ctx, core.System, mutation.Succession{Step: mutation.CASwitch, CA: f.NextCA}); err != nil {
		i.Log.Warn("failed to activate the new CA; retrying", "error", err)
		return
	}

	id := pki.AuthorityID([]byte(f.NextCA))
	i.Log.Info("activated the new CA", "authority", id)
	i.Record(audit.Event{
		Actor:   core.System,
		Type:    "authority.switch",
		Target:  "cluster",
		Result:  audit.OK,
		Message: "authority " + id + " signs",
	})
}

// membersLackingCA returns the names of the members that have not confirmed that they trust both CAs.
func (i *Issuer) membersLackingCA(f mutation.Found) []string {
	want := pki.BundleID([]byte(f.Bundle()))
	names := []string{}
	for _, m := range i.Node.Members() {
		p, ok := i.Heard(m.ID)
		if !ok || p.Trusts != want {
			names = append(names, m.Name)
		}
	}

	return names
}

// retire stops trusting the previous CA. Without force, it fails if any of that CA's certificates
// is still in use, or if a mirror or gate token pins it.
func (i *Issuer) retire(ctx context.Context, f mutation.Found, force bool, by access.Actor) error {
	switch {
	case f.NextCA != "":
		return store.Errorf(store.CodeRefused, "cannot retire the current CA: the new CA is not active yet").
			WithHint("every member must first trust both CAs; see: cpctl cluster rotate-ca")
	case f.OldCA == "":
		return nil
	}

	if !force {
		if err := retirementError(i.oldCAHolders(f), i.mirrorTokensOfOldCA(f)); err != nil {
			return err
		}
	}

	return i.changeAuthority(ctx, by.String(), mutation.Succession{Step: mutation.CARetire, CA: f.OldCA})
}

// retirementError reports all certificate holders and tokens that still need the previous CA. It
// returns nil if there are none. holders is the result of oldCAHolders, and tokens is indexed by role.
func retirementError(holders map[string]string, tokens map[string][]string) error {
	var blockers, hints []string
	if len(holders) > 0 {
		names := slices.Sorted(maps.Keys(holders))
		blockers = append(blockers, "certificates from the previous CA are still in use: "+joinSome(names))
		for _, name := range names {
			if !slices.Contains(hints, holders[name]) {
				hints = append(hints, holders[name])
			}
		}
	}
	for _, role := range slices.Sorted(maps.Keys(tokens)) {
		slices.Sort(tokens[role])
		blockers = append(blockers, role+" tokens still pin the previous CA: "+joinSome(tokens[role]))
		hints = append(hints, "give the "+role+"s a new token (cpctl token create --role "+store.ShellWord(role)+"), then revoke the old one (cpctl token revoke ID);")
	}
	if len(tokens) > 0 {
		hints = append(hints, "or pass --force, after which they can connect only if they have already received the new CA")
	}
	if len(blockers) == 0 {
		return nil
	}
	return store.Errorf(store.CodeRefused, "%s", strings.Join(blockers, "; ")).WithHint("%s", strings.Join(hints, "\n"))
}

// joinSome lists the first few names for an error message.
func joinSome(names []string) string {
	const most = 10
	if len(names) > most {
		return strings.Join(names[:most], ", ") + " and others"
	}
	return strings.Join(names, ", ")
}

// oldCAHolders returns the nodes and users that still hold a certificate from the previous CA, each
// with a hint on how to change that.
func (i *Issuer) oldCAHolders(f mutation.Found) map[string]string {
	holders := map[string]string{}
	img := i.Node.Image()
	signs := pki.AuthorityID([]byte(f.CA))
	now := store.TimeOf(i.Clock())

	// A member reports the certificate that it uses. Its other records do not count: it may not have
	// received the newest, and a recovery leaves one behind that can no longer connect.
	isMember := map[string]bool{}
	for _, m := range i.Node.Members() {
		isMember[m.ID] = true
		holder := access.Actor{Role: access.Node, Name: m.Name}.String()
		switch p, responds := i.Heard(m.ID); {
		case !responds:
			holders[holder] = holder + " is not responding; start it, or if it is lost: cpctl cluster remove " + store.ShellWord(m.Name)
		case clusterinfo.Certificate(img, p.Serial).Authority != signs:
			holders[holder] = "running nodes renew their certificates by themselves; try again in a few seconds"
		}
	}

	// Of everyone else, the newest certificate of each renewal chain counts while it is valid.
	for _, c := range newestOfLines(img) {
		isValid := !c.Revoked && c.NotAfter > now
		if !isValid || c.Authority == signs || isMember[c.NodeID] {
			continue
		}
		holder := access.Actor{Role: access.HolderOf(c.Role, c.Name).AtMost().Role, Name: c.Name, Tenant: c.Tenant}.String()
		if c.NodeID != "" {
			holders[holder] = holder + " has not finished joining; start it, or if the join was abandoned: cpctl cluster remove " + store.ShellWord(c.Name)
		} else {
			holders[holder] = "nodes renew their certificates immediately, but a user's certificate is renewed only after two thirds of its lifetime;\n" +
				"revoke unneeded certificates (cpctl cert list), or pass --force, which requires their holders to log in again"
		}
	}
	return holders
}

// newestOfLines returns the newest certificate of each renewal chain.
func newestOfLines(img *store.Image) map[string]mutation.Certificate {
	newest := map[string]mutation.Certificate{}
	for doc := range img.Scan(applier.CertsPrefix) {
		var c mutation.Certificate
		if !img.System(doc.Path, &c) {
			continue
		}
		known, ok := newest[c.LineOf()]
		if !ok || applier.Newer(c, known) {
			newest[c.LineOf()] = c
		}
	}

	return newest
}

func (i *Issuer) changeAuthority(ctx context.Context, actor string, step mutation.Succession) error {
	_, err := core.CommitSystemMutation(ctx, i.Node, actor, mutation.SysCA, step)
	return err
}
