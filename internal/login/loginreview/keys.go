package loginreview

import (
	"fmt"
	"maps"
	"slices"

	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/internal/base/phrase"
	"github.com/cpctl/cpctl/internal/login/loginrules"
	"github.com/cpctl/cpctl/pkg/store"
)

// maxNamed limits the clients or keys that one finding names.
const maxNamed = 10

// rotationNames describes the indexes of [loginrules.KeyPlan.Main].
var rotationNames = [...]string{1: "the next rotation", 2: "the second rotation from now", 3: "the third rotation from now"}

// compareKeys finds the clients that are left without a signing key, and the tokens that may stop verifying.
func (c *comparison) compareKeys() error {
	ref := store.Ref{Kind: kinds.Keyset, Tenant: c.tenant.Tenant}
	written, keysChanged := c.changed[ref]
	clients := clientsByAlgorithm(c.changed)
	if !keysChanged && c.before == c.after && len(clients) == 0 {
		return nil
	}

	before, err := decodeKeyset(ref, c.stored(ref))
	after := before
	if err == nil && keysChanged {
		after, err = decodeKeyset(ref, written)
	}
	if err != nil {
		return err
	}

	oldPlan, plan := keyPlan(c.before, before), keyPlan(c.after, after)
	if oldPlan.Main() != plan.Main() || oldPlan.Bridged != plan.Bridged || !slices.Equal(oldPlan.More, plan.More) {
		clients = clientsByAlgorithm(c.documents(c.changed)) // an ordinary rotation need not read every client
	}
	c.findClientsWithoutKey(plan, clients)
	if len(before.Keys) == 0 {
		return nil
	}

	if oldPlan.Policy != plan.Policy {
		c.announceAlgorithm(plan)
	}
	importsActiveKey := oldPlan.Active != plan.Active && oldPlan.Next == plan.Next
	if oldPlan.Policy != plan.Policy || importsActiveKey {
		c.findStrayKeys(plan, after)
	}
	if old, ttl := c.before.KeyPolicy.VerificationTTL, c.after.KeyPolicy.VerificationTTL; ttl < old {
		c.add(Advice, "key_policy.verification_ttl drops from %s to %s, so unexpired tokens may stop verifying if a key is retired within the next %s", old, ttl, old-ttl)
	}
	if c.Restore {
		c.findDroppedKeys(ref, before, after)
	}
	return nil
}

// decodeKeyset returns an empty keyset if doc is nil.
func decodeKeyset(ref store.Ref, doc []byte) (*store.Keyset, error) {
	if doc == nil {
		return new(store.Keyset), nil
	}
	return store.Stored[store.Keyset](&store.Doc{Path: ref.Path(), Bytes: doc})
}

func keyPlan(t *store.Tenant, ks *store.Keyset) loginrules.KeyPlan {
	p := loginrules.KeyPlan{Policy: t.KeyPolicy.Alg, More: t.MoreKeyAlgs}
	for _, k := range ks.Keys {
		switch k.State {
		case store.KeyActive:
			p.Active = k.Alg
		case store.KeyNext:
			p.Next = k.Alg
		}
	}
	if ks.Rotation != nil {
		p.Scheduled = ks.Rotation.Alg
	}
	p.Bridged = slices.ContainsFunc(ks.More, func(k store.Key) bool { return k.State == store.KeyActive && k.Alg == p.Policy })
	return p
}

// clientsByAlgorithm returns the IDs of the enabled clients in docs that need a key of a certain algorithm.
func clientsByAlgorithm(docs map[store.Ref][]byte) map[string][]string {
	clients := map[string][]string{}
	for ref, doc := range docs {
		alg := field[string](doc, "id_token_signed_response_alg")
		if alg != "" && slices.Contains(store.KeyAlgs(), alg) && field[bool](doc, "enabled") {
			clients[alg] = append(clients[alg], ref.Name)
		}
	}
	return clients
}

func (c *comparison) findClientsWithoutKey(plan loginrules.KeyPlan, clients map[string][]string) {
	for _, alg := range slices.Sorted(maps.Keys(clients)) {
		gap := plan.Gap(alg)
		if gap < 0 {
			continue
		}
		problem := fmt.Sprintf("has no active %s key", alg)
		if gap > 0 {
			problem = fmt.Sprintf("loses its %s key at %s", alg, rotationNames[gap])
		}
		c.add(Advice, "%s, which stops logins to %s; to fix that: cpctl tenant update %s --add more_key_algs=%s",
			problem, nameSome("client", clients[alg]), store.ShellWord(c.tenant.Tenant), store.ShellWord(alg))
	}
}

// announceAlgorithm says when a new key_policy.alg takes effect, unless it is in effect already.
func (c *comparison) announceAlgorithm(plan loginrules.KeyPlan) {
	main := plan.Main()
	rotations := slices.Index(main[:], plan.Policy)
	if rotations == 0 {
		return
	}
	schedule := "automatic rotation is off"
	if policy := c.after.KeyPolicy; policy.Rotates {
		schedule = fmt.Sprintf("keys rotate every %s", policy.RotationPeriod)
	}
	c.add(Notice, "%s becomes the main algorithm at %s, and %s; to rotate once: cpctl key rotate -t %s --wait",
		plan.Policy, rotationNames[rotations], schedule, store.ShellWord(c.tenant.Tenant))
}

// findStrayKeys reports a next or scheduled key that has neither the policy's algorithm nor that of the active key.
// It would sign for one rotation period, although the tenant no longer asks for its algorithm.
func (c *comparison) findStrayKeys(plan loginrules.KeyPlan, ks *store.Keyset) {
	if ks.Tenant == store.GlobalOwner { // the platform has no policy, and its rotations report each change
		return
	}
	isStray := func(alg string) bool { return alg != "" && alg != plan.Policy && alg != plan.Active }
	for _, k := range ks.Keys {
		if k.State == store.KeyNext && isStray(k.Alg) {
			name := store.Ref{Kind: kinds.Key, Tenant: ks.Tenant, Name: k.KID} // a bare key ID may look like a flag
			c.add(Advice, "the next rotation switches from %s to %s, because the next key has that algorithm; if that is not intended, replace that key: cpctl key revoke %s",
				plan.Active, k.Alg, store.ShellWord(name.String()))
		}
	}
	if isStray(plan.Scheduled) {
		c.add(Advice, "the scheduled rotation generates a key for %s; if that is not intended, run: cpctl key rotate -t %s --alg %s",
			plan.Scheduled, store.ShellWord(ks.Tenant), store.ShellWord(plan.Policy))
	}
}

// findDroppedKeys reports the keys that may have signed tokens, and that a restore does not keep for as long
// as before. That includes a key that returns to the state "next", which an import would delete.
func (c *comparison) findDroppedKeys(ref store.Ref, before, after *store.Keyset) {
	restored := map[string]store.Key{}
	for _, k := range after.All() {
		restored[k.KID] = *k
	}
	var dropped []string
	for _, old := range before.All() {
		k := restored[old.KID]
		hasSigned := old.State == store.KeyActive || old.State == store.KeyRetiring
		retiresAsBefore := old.State == store.KeyRetiring && k.VerifyUntil >= old.VerifyUntil
		if hasSigned && k.State != store.KeyActive && !retiresAsBefore {
			dropped = append(dropped, old.KID)
		}
	}
	if len(dropped) > 0 {
		message := "unexpired tokens may stop verifying, because the restore drops or deactivates " + nameSome("key", dropped)
		if was, is := keyPlan(c.before, before).Active, keyPlan(c.after, after).Active; was != is && was != "" && is != "" {
			message += fmt.Sprintf("; the algorithm of the active key changes from %s to %s", was, is)
		}
		c.findings = append(c.findings, Finding{Kind: Advice, Object: ref, Message: message})
	}
}

// nameSome sorts names, and returns a text such as "client web" or "clients chat, wiki and 3 more".
func nameSome(noun string, names []string) string {
	slices.Sort(names)
	if len(names) > 1 {
		noun += "s"
	}
	return noun + " " + phrase.Some(names, maxNamed)
}
