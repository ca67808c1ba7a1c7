package cli

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/cpctl/cpctl/pkg/config"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/rpc"
)

const (
	// RenewLimit limits the time for renewing a certificate during a command.
	RenewLimit = 5 * time.Second
	// renewalWait is how long a finished command waits for a certificate renewal that is still running.
	// If the renewal takes longer, the next command tries again. There is time for that, because
	// renewal starts when a third of the validity period is left.
	renewalWait = time.Second
)

// needsRenewal reports whether the certificate is in the last third of its validity.
func (h *Holder) needsRenewal(now time.Time) bool {
	return now.After(h.issued.Add(h.NotAfter.Sub(h.issued) / 3 * 2))
}

// startRenewal renews the context's certificate in the background if renewal is due. The caller must
// call end after the command. If a server turned out to have been through a disaster recovery since
// the certificate was issued, end renews the certificate too. With the new certificate, the client
// rejects nodes that were left out of that recovery. A failed renewal does not fail the command.
// Certificates from a trust cannot be renewed.
func (e *Env) startRenewal(ctx context.Context, o rpc.Options, serverGeneration *atomic.Uint64) (end func()) {
	c, err := e.CurrentContext()
	if o.Credentials == nil || err != nil || c == nil || string(o.Credentials.CertPEM) != c.Certificate {
		return func() {} // certificates in files are not renewed
	}

	h := ContextHolder(c)
	if h == nil || h.Trust != "" || h.NotAfter.Before(e.CurrentTime()) {
		return func() {}
	}

	done := make(chan error, 1)
	begin := func() (cancel func()) {
		ctx, cancel := context.WithTimeout(ctx, RenewLimit)
		go func() { done <- e.renew(ctx, o, *c) }()
		return cancel
	}
	cancel := func() {}
	due := h.needsRenewal(e.CurrentTime())
	if due {
		cancel = begin()
	}
	return func() {
		if !due {
			if serverGeneration.Load() <= h.Identity.Generation {
				return
			}
			cancel = begin()
		}
		defer cancel()
		var err error
		select {
		case err = <-done:
		case <-time.After(renewalWait):
			cancel()
			err = <-done
		}
		if err != nil && e.Flags.verbose {
			e.Note("could not renew the certificate of context %q: %v", c.Name, err)
		}
	}
}

// renew obtains a certificate for a new key and saves both. If several processes try concurrently,
// only one of them renews.
func (e *Env) renew(ctx context.Context, o rpc.Options, c config.Context) error {
	path := e.ContextsPath()
	return config.Alone(path, func() error {
		f, err := config.Read(path)
		if err != nil {
			return err
		}
		if now := f.Find(c.Name); now == nil || now.Certificate != c.Certificate {
			return nil // another process has renewed it
		}

		next, err := e.requestRenewal(ctx, o, c)
		if err != nil {
			return err
		}
		return config.Update(ctx, path, func(f *config.File) error {
			now := f.Find(c.Name)
			if now == nil || now.Certificate != c.Certificate {
				return errors.New("the context was modified during the renewal")
			}
			now.CA = next.CA
			now.Certificate = next.Certificate
			now.Key = next.Key
			return nil
		})
	})
}

// requestRenewal requests a new certificate. It does not use servers that are Unix sockets, because
// there the node identifies the caller by user ID and sees no certificate to renew.
func (e *Env) requestRenewal(ctx context.Context, o rpc.Options, c config.Context) (*config.Context, error) {
	o.Servers = slices.DeleteFunc(slices.Clone(o.Servers), func(s string) bool { return !IsRemote(s) })
	client := e.Dial(o)
	defer client.Close()
	csr, key, err := pki.NewCSR("cpctl renew")
	if err != nil {
		return nil, err
	}

	keyPEM, err := pki.EncodeKeyPEM(key)
	if err != nil {
		return nil, err
	}

	answer, err := client.Renew(ctx, csr)
	if err != nil {
		return nil, err
	}
	if _, err := tls.X509KeyPair(answer.CertPEM, keyPEM); err != nil {
		return nil, fmt.Errorf("the renewed certificate does not match the key: %w", err)
	}

	before := ContextHolder(&c)
	after, err := HolderOf(answer.CertPEM)
	if err != nil {
		return nil, fmt.Errorf("invalid renewed certificate: %w", err)
	}
	if before.Identity.String() != after.Identity.String() || before.ClusterID != after.ClusterID {
		return nil, fmt.Errorf("the renewed certificate has the wrong identity: %s in cluster %s", after.Identity, after.ClusterID)
	}

	next := config.Context{CA: string(answer.CAPEM), Certificate: string(answer.CertPEM), Key: config.PrivateKey(keyPEM)}
	if next.CA == "" {
		next.CA = c.CA
	}

	return &next, nil
}
