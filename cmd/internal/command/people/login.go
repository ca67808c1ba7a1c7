package people

import (
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/writing"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/config"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// login is one login to a cluster.
type login struct {
	env     *cli.Env
	servers []string
	name    string // of the context
	replace bool
	token   pki.Token
	key     config.PrivateKey // PEM; generated here and never sent
	csr     []byte            // DER, for the key
}

// NewLogin makes the command "login".
func NewLogin(env *cli.Env) *cobra.Command {
	l := &login{env: env}
	cmd := &cobra.Command{
		Use: "login HOST:PORT[,HOST:PORT]...", Short: "Log in to a cluster with a token, and save it as a context",
		Long: "Log in with a token, which an admin of the cluster creates:\n\n" +
			"  cpctl token create --role operator --name ana --out ana.token\n\n" +
			"The command generates a private key, which never leaves this machine, and gets a certificate\n" +
			"for it. Both are saved as a context, together with the servers, and this context becomes the\n" +
			"current one. Later commands renew the certificate in time. If the connection breaks, repeat\n" +
			"the command: the token is not lost. \"cpctl help roles\" says what each role may do.",
		Example: "  cpctl login 10.0.0.1:7700,10.0.0.2:7700 --token-file ana.token --name prod\n" +
			"  ssh admin@10.0.0.1 cpctl token create --role reader --name ci | cpctl login 10.0.0.1:7700 --token-file - --name prod",
		Args: cli.ExactArgs("HOST:PORT"), ValidArgsFunction: cobra.NoFileCompletions,
	}
	fs := cmd.Flags()
	file := fs.String("token-file", "", "`FILE` with the token; - is stdin")
	fs.StringVar(&l.name, "name", "", "`NAME` for the new context, such as prod")
	fs.BoolVar(&l.replace, "replace", false, "replace the context of the same name")
	cli.CompleteFlag(cmd, "name", CompleteContexts(env, 0))
	cmd.RunE = func(cmd *cobra.Command, args []string) error { return l.run(cmd.Context(), args[0], *file) }
	return cmd
}

// run reads the token, and logs in at some servers.
func (l *login) run(ctx context.Context, servers, tokenFile string) (err error) {
	l.servers = cli.SplitServers(servers)
	for _, s := range l.servers {
		if err := cli.CheckServer("server", s); err != nil {
			return err
		}
		if !cli.IsRemote(s) {
			return cli.Usagef("%q is a socket, which needs no login: everyone who can open it is an admin", s).
				WithHint("use it as it is: cpctl -s %s", store.ShellWord(s))
		}
	}

	switch {
	case tokenFile == "":
		return cli.Usagef("with which token?").WithHint("pass --token-file FILE, or - for stdin; an admin makes one: cpctl token create --role ROLE --name NAME")
	case l.name == "":
		return cli.Usagef("under which name is the cluster kept?").WithHint("pass --name CONTEXT, such as prod")
	}

	l.name = strings.TrimPrefix(l.name, "context/")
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

// enrol logs in. Before it uses the token, it checks that the certificate can be saved.
func (l *login) enrol(ctx context.Context) error {
	path := l.env.ContextsPath()
	if path == "" {
		return cli.Usagef("where are contexts kept?").WithHint("set HOME, or pass --config FILE")
	}
	if err := l.prepareKey(ctx, path); err != nil {
		return err
	}

	answer, err := l.env.RequestCertificate(ctx, l.servers, l.token, cluster.EnrolRequest{CSR: l.csr})
	var late *store.Error
	if errors.As(err, &late) && (late.Code == store.CodeUnavailable || late.Code == store.CodeUnknown) {
		return late.WithHint("%s", strings.TrimPrefix(late.Hint+"\nthe token is not lost: repeat the command to continue", "\n"))
	}
	if err != nil {
		return err
	}

	h, err := cli.HolderOf(answer.CertPEM)
	if err != nil {
		return fmt.Errorf("the certificate that the cluster sent: %w", err)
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
		return fmt.Errorf("%s has a certificate, but it is not kept: %w", h.Identity, err)
	}
	if err := config.Done(path, l.token.ID); err != nil {
		l.env.Note("what was kept for another attempt is still there: %v", err)
	}

	err = l.env.Show(writing.Document("context", item), cli.ContextName(l.name), func() error {
		return l.env.Line(fmt.Sprintf("logged in as %s, cluster %s, until %s", h.Identity, h.ClusterID, stampOf(h.NotAfter)))
	})
	l.env.Note("context %q is the current one, in %s", l.name, path)
	if wasCurrent != "" && wasCurrent != l.name {
		l.env.Note("before it was %q; to go back: cpctl context use %s", wasCurrent, store.ShellWord(wasCurrent))
	}
	noteStillGood(l.env, before)
	l.env.NoteOverrides(c)
	return err
}

// checkNameFree refuses a name that another context has. A context with the same key
// comes from an earlier attempt of this login.
func (l *login) checkNameFree(f *config.File) error {
	have := f.Find(l.name)
	if have == nil || l.replace || l.key != "" && have.Key == l.key {
		return nil
	}
	return store.Errorf(store.CodeExists, "context %q already exists", l.name).
		WithHint("choose another --name, or pass --replace to log in again in its place")
}

// prepareKey generates the key and the certificate request, or reads those of an
// earlier attempt: the answer for a used token is only given for the same key. Saving
// them also proves that the certificate can be saved.
func (l *login) prepareKey(ctx context.Context, path string) error {
	f, err := l.env.ExistingContexts()
	if err != nil {
		return err
	}
	if f == nil {
		f = new(config.File)
	}

	kept, err := config.Pending(ctx, path, l.token.ID, func() ([]byte, error) {
		if err := l.checkNameFree(f); err != nil { // before anything is saved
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
		return store.Errorf(store.CodeInvalid, "%s is damaged: it does not hold the key of the attempt before", config.PendingFile(path, l.token.ID)).
			WithHint("remove it, and log in with a new token")
	}

	l.key, l.csr = config.PrivateKey(pem.EncodeToMemory(keyBlock)), csrBlock.Bytes
	return l.checkNameFree(f)
}
