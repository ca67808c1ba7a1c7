package people

import (
	"cmp"
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"strings"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/writing"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/config"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/pkg/store"
)

// login holds the state of one "cpctl login" command.
type login struct {
	env     *cli.Env
	servers []string
	name    string // name of the new context
	replace bool
	token   pki.Token
	key     config.PrivateKey // PEM private key; generated locally and never sent
	csr     []byte            // DER-encoded certificate request for key
}

// NewLogin returns the command "cpctl login".
func NewLogin(env *cli.Env) *cobra.Command {
	l := &login{env: env}
	cmd := &cobra.Command{
		Use: "login HOST:PORT[,HOST:PORT]...", Short: "Log in to a cluster with a token",
		Long: "Log in to a cluster with a login token. An admin creates the token with:\n\n" +
			"  cpctl token create --role operator --name ana --out ana.token\n\n" +
			"The command generates a private key, which never leaves this machine, and requests a certificate\n" +
			"for it. The key, certificate and server addresses are saved as a context, which becomes the\n" +
			"current context. Later commands renew the certificate automatically.\n\n" +
			"If the connection fails, run the command again with the same token. For the permissions of each\n" +
			"role, see \"cpctl help roles\".",
		Example: "  cpctl login 10.0.0.1:7700,10.0.0.2:7700 --token-file ana.token --name prod\n" +
			"  ssh admin@10.0.0.1 cpctl token create --role reader --name ci | cpctl login 10.0.0.1:7700 --token-file - --name prod",
		Args: cli.AtMostArgs(1), ValidArgsFunction: cobra.NoFileCompletions,
	}
	fs := cmd.Flags()
	file := fs.String("token-file", "", "read the login token from `FILE` (- for stdin)")
	fs.StringVar(&l.name, "name", "", "`NAME` for the new context, such as prod (default: the first server's host name)")
	fs.BoolVar(&l.replace, "replace", false, "replace an existing context with the same name")
	cli.CompleteFlag(cmd, "name", CompleteContexts(env, 0))
	cmd.RunE = func(cmd *cobra.Command, args []string) error { return l.run(cmd.Context(), args, *file) }
	return cmd
}

// run validates the arguments, reads the token and logs in.
func (l *login) run(ctx context.Context, args []string, tokenFile string) (err error) {
	var missing cli.Missing
	if len(args) == 0 {
		missing.Add("missing HOST:PORT", "pass the address of a node, such as 10.0.0.1:7700")
	} else {
		l.servers = cli.SplitServers(args[0])
	}
	for _, s := range l.servers {
		if err := cli.CheckServer("server", s); err != nil {
			return err
		}
		if !cli.IsRemote(s) {
			return cli.Usagef("%q is a socket and needs no login: anyone who can open it is an admin", s).
				WithHint("use it directly: cpctl -s %s", store.ShellWord(s))
		}
	}

	if tokenFile == "" {
		missing.Add("--token-file is required", "pass --token-file FILE, or - for stdin; an admin can create a token with: cpctl token create --role ROLE --name NAME")
	}
	if err := missing.Err(); err != nil {
		return err
	}

	l.name = cmp.Or(strings.TrimPrefix(l.name, "context/"), defaultName(l.servers[0]))
	if err := config.CheckName(l.name); err != nil {
		return err
	}

	l.token, err = cli.ReadToken(l.env, tokenFile)
	if err != nil {
		return err
	}

	ctx, cancel := l.env.WithTimeout(ctx)
	defer cancel()
	return l.enrol(ctx)
}

// defaultName derives a context name from a server's address. It includes the port unless that is
// the default one, so that clusters on one host get different names.
func defaultName(server string) string {
	name, port, _ := net.SplitHostPort(server) // the caller has validated the address
	if port != "7700" {
		name += "-" + port
	}
	name = strings.Map(func(r rune) rune {
		if config.CheckName("a"+string(r)) != nil {
			return '-'
		}
		return r
	}, name)
	name = strings.TrimLeft(name, "-._")
	return cmp.Or(name[:min(len(name), 64)], "default")
}

// enrol exchanges the token for a certificate and saves the context. Before using the token, it
// checks that the certificate can be saved.
func (l *login) enrol(ctx context.Context) error {
	path := l.env.ContextsPath()
	if path == "" {
		return cli.Usagef("cannot determine the location of the config file").WithHint("set HOME, or pass --config FILE")
	}
	if err := l.prepareKey(ctx, path); err != nil {
		return err
	}

	answer, err := l.env.RequestCertificate(ctx, l.servers, l.token, cluster.EnrolRequest{CSR: l.csr})
	var storeErr *store.Error
	if errors.As(err, &storeErr) && (storeErr.Code == store.CodeUnavailable || storeErr.Code == store.CodeUnknown) {
		return storeErr.WithHint("%s", strings.TrimPrefix(storeErr.Hint+"\nthe token is still usable: run the command again to continue", "\n"))
	}
	if err != nil {
		return err
	}

	h, err := cli.HolderOf(answer.CertPEM)
	if err != nil {
		return fmt.Errorf("invalid certificate from the cluster: %w", err)
	}

	c := config.Context{Name: l.name, Servers: l.servers, Tenant: h.Tenant,
		CA: string(answer.CAPEM), Certificate: string(answer.CertPEM), Key: l.key}
	if l.env.Flags.TenantGiven {
		c.Tenant = l.env.Flags.Tenant
	}

	var item contextItem
	var before *cli.Holder
	var wasCurrent string
	err = config.Update(ctx, path, func(f *config.File) error {
		if err := l.checkNameFree(f); err != nil {
			return err
		}
		if old := f.Find(c.Name); old != nil && old.Key != c.Key {
			before = cli.ContextHolder(old)
		}

		f.Put(c)
		wasCurrent, f.Current = f.Current, c.Name
		item = itemOf(f, f.Find(c.Name))
		return nil
	})
	if err != nil {
		return fmt.Errorf("a certificate was issued for %s, but could not be saved: %w", h.Identity, err)
	}
	if err := config.Done(path, l.token.ID); err != nil {
		l.env.Note("cannot remove the temporary key file of this login: %v", err)
	}
	l.fillCache(ctx, path, c)

	err = l.env.Show(writing.Document("context", item), cli.ContextName(l.name), func() error {
		return l.env.Line(fmt.Sprintf("logged in as %s to cluster %s; the certificate is valid until %s", h.Identity, h.ClusterID, formatTime(h.NotAfter)))
	})
	l.env.Note("the current context is now %q, saved in %s", l.name, path)
	if wasCurrent != "" && wasCurrent != l.name {
		l.env.Note("the previous context was %q; to switch back: cpctl context use %s", wasCurrent, store.ShellWord(wasCurrent))
	}
	noteStillValid(l.env, before)
	l.env.NoteOverrides(c)
	return err
}

// fillCache replaces the cache entry of the new context c, which may describe another cluster.
func (l *login) fillCache(ctx context.Context, path string, c config.Context) {
	if err := config.UpdateCached(ctx, path, c.Name, func(cached *config.Cached) { *cached = config.Cached{} }); err != nil {
		l.env.Note("cannot update the context's cache: %v", err)
	}

	client := l.env.Dial(rpc.Options{Servers: c.Servers, Lookup: l.env.Lookup,
		Credentials: &pki.Credentials{CAPEM: []byte(c.CA), CertPEM: []byte(c.Certificate), KeyPEM: []byte(c.Key)}})
	defer client.Close()
	l.env.LearnMembers(ctx, client, &c)
}

// checkNameFree returns an error if another context has the requested name. It allows a context that
// has this login's private key, because an earlier attempt of the same login saved that context.
func (l *login) checkNameFree(f *config.File) error {
	existing := f.Find(l.name)
	if existing == nil || l.replace || (l.key != "" && existing.Key == l.key) {
		return nil
	}
	return store.Errorf(store.CodeExists, "context %q already exists", l.name).
		WithHint("choose another --name, or pass --replace to overwrite the context")
}

// prepareKey generates and saves the private key and the certificate request, or loads them from an
// earlier attempt. A retry must use the same key, because once a token has been used, the cluster
// accepts it again only with that key. Saving the key first also proves that the certificate can be
// saved later.
func (l *login) prepareKey(ctx context.Context, path string) error {
	f, err := l.env.ExistingContexts()
	if err != nil {
		return err
	}
	if f == nil {
		f = new(config.File)
	}

	kept, err := config.Pending(ctx, path, l.token.ID, func() ([]byte, error) {
		if err := l.checkNameFree(f); err != nil { // check this before saving anything
			return nil, err
		}

		csr, key, err := pki.NewCSR("cpctl login")
		if err != nil {
			return nil, err
		}

		keyPEM, err := pki.EncodeKeyPEM(key)
		if err != nil {
			return nil, err
		}
		return append(keyPEM, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: csr})...), nil
	})
	if err != nil {
		return err
	}

	keyBlock, rest := pem.Decode(kept)
	csrBlock, _ := pem.Decode(rest)
	if keyBlock == nil || csrBlock == nil || keyBlock.Type != "PRIVATE KEY" || csrBlock.Type != "CERTIFICATE REQUEST" {
		return store.Errorf(store.CodeInvalid, "%s is damaged: it does not contain the key from the previous login attempt", config.PendingFile(path, l.token.ID)).
			WithHint("remove it, and log in with a new token")
	}

	l.key, l.csr = config.PrivateKey(pem.EncodeToMemory(keyBlock)), csrBlock.Bytes
	return l.checkNameFree(f)
}
