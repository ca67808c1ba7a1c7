package plan

import (
	"slices"

	"github.com/cpctl/cpctl/pkg/store"
)

// secret gives a client the secret that its manifest names, unless it has it already.
func (p *planner) secret(ref store.Ref, c *store.Client, d *document, w *Wanted) error {
	if !c.UsesSecret() {
		c.Secrets = []store.Secret{} // they would be good for nothing
		if w.NamesSecret() {
			return store.Errorf(store.CodeInvalid, "authenticates with %s, which takes no secret", c.TokenEndpointAuthMethod)
		}
		return nil
	}

	if w.Secret != nil {
		return p.activate(ref, c, d,
			func(s store.Secret) bool { return p.source.HasSecret(ref, s, *w.Secret) },
			func() (store.Secret, error) { return p.source.Secret(ref, *w.Secret) })
	}

	hashes := w.SecretHashes
	if len(c.Secrets) > 0 && len(hashes) > 1 {
		hashes = hashes[:1] // what retires elsewhere is for a new client
	}
	for i, hash := range slices.Backward(hashes) {
		is := func(s store.Secret) bool { return s.Hash == hash }
		if retiring := i > 0; retiring && p.revoked.CheckSecret(ref, is) != nil {
			continue // the client can do without it
		}
		err := p.activate(ref, c, d, is, func() (store.Secret, error) {
			return store.Secret{Hint: "...", Hash: hash}, store.CheckSecretHash(hash)
		})
		if err != nil {
			return err
		}
	}
	d.needsSecret = len(c.Secrets) == 0
	return nil
}

// activate makes a secret the active one of a client. is tells it from others, and create
// makes it if the client does not have it.
func (p *planner) activate(ref store.Ref, c *store.Client, d *document, is func(store.Secret) bool, create func() (store.Secret, error)) error {
	// One that retires is good for a while only: it becomes the active secret again.
	known := slices.IndexFunc(c.Secrets, is)
	if known >= 0 && c.Secrets[known].State == store.SecretActive {
		return nil
	}
	if err := p.revoked.CheckSecret(ref, is); err != nil {
		return err
	}

	now := p.source.Meta().UpdatedAt
	if known >= 0 {
		s := c.Secrets[known]
		d.secretNote = s.ID + " becomes active again, and the one after it retires"
		return c.AddSecret(store.Secret{Hint: s.Hint, Hash: s.Hash, Mark: s.Mark}, now, store.DefaultOverlap)
	}

	secret, err := create()
	if err != nil {
		return err
	}
	d.secretNote = "a new one"
	return c.AddSecret(secret, now, store.DefaultOverlap)
}
