package mirror

import (
	"context"
	"errors"
	"slices"

	"github.com/cpctl/cpctl/internal/rpc/mirrorwire"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// Trust lets a mirror log in with a JWT instead of a mirror token. The ID of the trust, which each of
// its certificates contains, takes the place of the token's ID.
type Trust struct {
	Name string

	// Fingerprints identify the CAs that may authenticate the cluster.
	Fingerprints [][32]byte

	// JWT is called for each login, possibly concurrently, because the platform replaces the JWT
	// before it expires.
	JWT func() (string, error)
}

// settings returns the trust's name and fingerprints as [record] stores them. A nil trust has neither.
func (t *Trust) settings() (name string, fingerprints []string) {
	if t == nil {
		return "", nil
	}
	for _, f := range t.Fingerprints {
		fingerprints = append(fingerprints, pki.FormatFingerprint(f))
	}
	return t.Name, fingerprints
}

// prepareTrust completes a request of a mirror that has a trust.
func (q *request) prepareTrust(r *record) {
	name, fingerprints := q.cfg.Trust.settings()
	if r.Trust == name && !r.Withdrawn {
		q.servedTrust = r.Token
	}

	// The stored bundle follows CA rotations. New fingerprints take precedence over it, because they
	// are the way back for a mirror that has missed a rotation.
	if slices.Equal(r.CAFingerprints, fingerprints) {
		q.bundle = []byte(r.CABundle)
	}
}

// logIn exchanges the current JWT for a certificate.
func (q *request) logIn(ctx context.Context, address string) (pki.Credentials, error) {
	trust := q.cfg.Trust
	jwt, err := trust.JWT()
	if err != nil {
		return pki.Credentials{}, err
	}

	login := mirrorwire.TrustLogin{Trust: trust.Name, JWT: jwt, Fingerprints: trust.Fingerprints, ServedTrust: q.servedTrust}
	credentials, err := mirrorwire.AdmitWithTrust(ctx, q.dialer(), address, login, q.bundle)
	if failed, ok := errors.AsType[*mirrorwire.AdmitError](err); ok && q.servedTrust != "" && errors.Is(err, store.ErrNotFound) {
		// The trust was deleted while the mirror was disconnected. If another has taken its name, the
		// mirror tries that one before it withdraws.
		failed.Err = &mirrorwire.Goodbye{Reason: mirrorwire.Revoked, Message: failed.Err.Error()}
	}
	return credentials, err
}
