package documents

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/manifest"
	"github.com/cpctl/cpctl/cmd/internal/writing"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// secretFlags holds the paths given by --secret-file and --secret-out. A secret is never passed
// as a flag value, because it would appear in ps and in the shell history.
type secretFlags struct {
	cmd     *cobra.Command
	in, out string
}

func newSecretFlags(cmd *cobra.Command) *secretFlags {
	s := &secretFlags{cmd: cmd}
	cmd.Flags().StringVar(&s.in, "secret-file", "", "import the secret from `FILE`; - reads stdin, without echo on a terminal")
	cmd.Flags().StringVar(&s.out, "secret-out", "", "write the generated secret to `FILE`, mode 0600; - is stdout")
	cmd.MarkFlagsMutuallyExclusive("secret-file", "secret-out")
	return s
}

func (s *secretFlags) check(names int) error {
	if s == nil || names <= 1 {
		return nil
	}
	if s.in != "" || s.out != "" {
		return cli.Usagef("--secret-file and --secret-out require exactly one name, got %d", names)
	}
	return nil
}

// secretOut is the destination of a generated secret. A nil *secretOut means that the secret is
// printed with the result.
type secretOut struct {
	file   *cli.PendingFile
	stdout bool
}

// prepare reads the secret to import, or opens the file for the generated secret. It runs before
// the request is sent, because a generated secret that cannot be written is lost.
func (s *secretFlags) prepare(ctx context.Context, e *cli.Env, c cli.Cluster, req *mutation.Request) (*secretOut, error) {
	switch {
	case s == nil:
		return nil, nil
	case s.in != "":
		secret, err := readSecret(e, s.in)
		if err != nil {
			return nil, err
		}
		manifest.NoteSpace(e, cli.InputName(s.in), secret)
		manifest.NoteShort(e, "client/"+req.Tenant+"/"+req.Name, secret)
		req.Secret = &secret
		return nil, nil
	case s.out == "-":
		return &secretOut{stdout: true}, e.CheckStdout()
	case cli.IsEmptyFlag(s.cmd, "secret-out") && !req.DryRun && e.Flags.Output != cli.FormatName:
		return nil, refusePrintedSecret(ctx, c, *req)
	case s.out == "" || req.DryRun:
		return nil, nil
	}

	f, err := cli.BeginFile(s.out)
	if err != nil {
		return nil, err
	}

	return &secretOut{file: f}, nil
}

// refusePrintedSecret returns the error for an empty --secret-out, unless req generates no secret. Only the
// leader knows that for a new client, so it takes a dry run.
func refusePrintedSecret(ctx context.Context, c cli.Cluster, req mutation.Request) error {
	if req.Op != mutation.OpClientSecretRotate {
		req.DryRun = true
		trial, err := c.Write(ctx, &req)
		if err != nil {
			return err
		}
		var client clientSecrets
		_ = json.Unmarshal(trial.Document, &client) // there is no document if the request is a retry
		generates := trial.Outcome == mutation.Created && len(client.Secrets) > 0
		if !generates && trial.Secret == "" {
			return nil
		}
	}
	return cli.Usagef("--secret-out is empty, so the secret would be printed; nothing was changed").
		WithHint("check for an unset variable, or omit the flag to print the secret")
}

func (o *secretOut) discard() {
	if o != nil {
		o.file.Discard()
	}
}

// readSecret reads a secret from a file, or from a terminal without echo.
func readSecret(e *cli.Env, path string) (string, error) {
	text, err := readSecretText(e, path)
	if err != nil {
		return "", err
	}
	return manifest.OneSecret(text, "--secret-file")
}

// showSecretAnswer prints the response to a write that may have generated a secret, and
// writes the secret to its file.
func showSecretAnswer(e *cli.Env, ans *mutation.Answer, out *secretOut) error {
	if out == nil {
		if ans.Secret != "" && e.Flags.Output == cli.FormatName {
			e.Note("%s: the secret was not shown; to generate another: cpctl client secret rotate %s", ans.Name, store.ShellWord(ans.Name))
			return writing.ShowAnswer(e, ans)
		}
		return lostSecret(ans, writing.ShowAnswer(e, ans))
	}
	if ans.Secret == "" {
		e.Note("%s: no secret was generated", ans.Name)
		return writing.ShowAnswer(e, ans)
	}

	without := *ans
	without.Secret = ""
	if out.stdout {
		if e.Flags.Output == cli.FormatJSON || e.Flags.Output == cli.FormatYAML {
			return lostSecret(ans, writing.ShowAnswer(e, ans)) // the response includes the secret
		}
		e.Note("%s %s", ans.Name, ans.Outcome)
		return lostSecret(ans, e.Line(ans.Secret))
	}

	_, err := fmt.Fprintln(out.file, ans.Secret)
	if err == nil {
		err = out.file.Commit()
	}
	if shown := writing.ShowAnswer(e, &without); err == nil {
		return shown
	}

	return lostSecret(ans, err)
}

// lostSecret returns the error for a generated secret that could not be written, or nil
// if err is nil.
func lostSecret(ans *mutation.Answer, err error) error {
	if err == nil || ans.Secret == "" {
		return err
	}

	var unprinted *cli.UnprintedError
	if errors.As(err, &unprinted) {
		err = unprinted.Err
	}
	return store.Errorf(store.CodeInternal, "%s %s, but its secret could not be written and is lost: %v", ans.Name, ans.Outcome, err).
		WithHint("to generate another: cpctl client secret rotate %s", store.ShellWord(ans.Name))
}
