package cmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/clitest"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

func TestExitCodes(t *testing.T) {
	for _, tt := range []struct {
		name string
		err  error
		want int
	}{
		{"nothing wrong", nil, 0},
		{"an error without a class", errors.New("x"), 1},
		{"internal", store.ErrInternal, 1},
		{"usage", cli.Usagef("x"), 2},
		{"invalid", store.ErrInvalid, 2},
		{"not found", store.ErrNotFound, 3},
		{"already exists", store.ErrExists, 4},
		{"conflict", store.ErrConflict, 5},
		{"request id reused", store.ErrRequestReused, 6},
		{"denied", store.ErrDenied, 7},
		{"refused", store.ErrRefused, 8},
		{"unknown outcome", store.ErrUnknown, 9},
		{"unavailable", store.ErrUnavailable, 10},
		{"timeout", fmt.Errorf("write: %w", context.DeadlineExceeded), 10},
		{"integrity", store.ErrIntegrity, 11},
		{"newer", store.ErrNewer, 12},
		{"wrapped", fmt.Errorf("create tenant: %w", store.ErrExists), 4},
		{"a code of its own", fmt.Errorf("node: %w", cli.Exit(13, errors.New("log"))), 13},
		{"an unknown class of a newer server", store.Errorf("later", "x"), 1},
	} {
		if got := cli.ExitCode(tt.err); got != tt.want {
			t.Errorf("%s: exit %d, want %d", tt.name, got, tt.want)
		}
	}
}

// An error from the cluster is printed on stderr, leaves stdout empty and sets the
// exit code.
func TestServerErrorsReachTheUser(t *testing.T) {
	answers := func(err error) *clitest.World {
		w := clitest.NewWorld()
		w.Fake.OnWrite = func(_ context.Context, req *mutation.Request) (*mutation.Answer, error) {
			if req.ID == "" {
				req.ID = "id-1" // the real client generates an ID too
			}
			return nil, err
		}
		return w
	}
	t.Run("exists", func(t *testing.T) {
		answers(store.Errorf(store.CodeExists, "tenant %q already exists", "acme")).Run("tenant", "create", "acme").
			Want(t, 4, "", "cpctl: tenant \"acme\" already exists\n")
	})
	t.Run("all errors of a document", func(t *testing.T) {
		fields := []store.Field{{Path: "redirect_uris[1]", Message: "must be absolute"}, {Message: "too large"}}
		answers(store.Invalid(`client "web"`, fields)).
			Run("client", "create", "web", "-t", "acme").
			Want(t, 2, "", "cpctl: client \"web\" is not valid\n  redirect_uris[1]: must be absolute (--redirect-uri)\n  too large\n")
	})
	const settle = "cpctl: no answer\n  the change may have been applied; to retry without applying it twice, run:\n"
	t.Run("unknown outcome prints the retry command", func(t *testing.T) {
		w := answers(store.Errorf(store.CodeUnknown, "no answer"))
		w.Run("tenant", "create", "acme", "--display-name", "Acme & Söhne").
			Want(t, 9, "", settle+"  cpctl tenant create acme --display-name 'Acme & Söhne' --request-id id-1\n")
		w.Run("tenant", "create", "acme", "--request-id", "r1").
			Want(t, 9, "", settle+"  cpctl tenant create acme --request-id r1\n")
		w.Run("tenant", "create", "--request-id=r1", "--", "acme").
			Want(t, 9, "", settle+"  cpctl tenant create --request-id r1 -- acme\n")
		one := settle + "  the same command for this object only, with --request-id id-1\n"
		w.Run("tenant", "delete", "a", "b", "-y").Want(t, 9, "", one+one)
	})
	t.Run("as JSON", func(t *testing.T) {
		answers(store.Errorf(store.CodeUnavailable, "no leader").WithHint("see: x")).
			Run("tenant", "create", "acme", "-o", "json").
			Want(t, 10, "", "{\n  \"error\": {\n    \"code\": \"unavailable\",\n    \"message\": \"no leader\",\n    \"hint\": \"see: x\",\n    \"retryable\": true\n  }\n}\n")
	})
	t.Run("control characters of a message", func(t *testing.T) {
		answers(store.Errorf(store.CodeRefused, "a\x1b[31mb\u202ec")).Run("tenant", "create", "acme").
			Want(t, 8, "", "cpctl: a\ufffd[31mb\ufffdc\n")
	})
}

func TestTimeoutReportsTheServerAndAHint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := clitest.NewWorld()
		w.Fake.OnWrite = func(ctx context.Context, _ *mutation.Request) (*mutation.Answer, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		}
		w.Env["CPCTL_DATA_DIR"] = "/d"
		w.Run("tenant", "create", "acme", "--timeout", "1ms").Want(t, 10, "",
			"cpctl: no response from unix:/d/cpctl.sock after 1ms\n  see: cpctl cluster status; or increase --timeout\n")
	})
}

func TestInterruptStopsFurtherRequests(t *testing.T) {
	ctx, cancel := context.WithCancel(context.Background())
	w := clitest.NewWorld()
	w.Ctx = ctx
	w.Fake.OnWrite = func(ctx context.Context, _ *mutation.Request) (*mutation.Answer, error) {
		cancel()
		<-ctx.Done()
		return nil, ctx.Err()
	}
	w.Env["CPCTL_SERVER"] = "h:1" // not the cause, so there is no hint about it
	w.Run("tenant", "create", "a", "b", "c").Want(t, 130, "", "cpctl: interrupted\n")
	if len(w.Requests) != 1 {
		t.Errorf("%d requests after the interrupt, want the first only", len(w.Requests))
	}
}

func TestCreateWithSeveralNamesContinuesAfterAnError(t *testing.T) {
	w := clitest.NewWorld()
	w.Fake.OnWrite = func(_ context.Context, req *mutation.Request) (*mutation.Answer, error) {
		switch req.Name {
		case "b":
			return nil, store.Errorf(store.CodeExists, "tenant %q already exists", "b")
		case "c":
			return nil, store.Errorf(store.CodeRefused, "no")
		}
		return &mutation.Answer{Outcome: mutation.Created, Name: "tenant/" + req.Name, Published: true}, nil
	}
	w.Run("tenant", "create", "a", "b", "c", "d").Want(t, 4, "tenant/a created\ntenant/d created\n",
		"cpctl: tenant \"b\" already exists\ncpctl: no\n")
}

type failing struct{ err error }

func (f failing) Write([]byte) (int, error) { return 0, f.err }

func TestBrokenPipeIsSilent(t *testing.T) {
	for _, args := range [][]string{
		{"tenant", "list"}, {"tenant", "get", "acme"}, {"--help"}, {"version"}, {"tenant", "list", "-o", "json"},
	} {
		w := clitest.NewWorld()
		w.Out = failing{&os.PathError{Op: "write", Path: "|1", Err: syscall.EPIPE}}
		w.Run(args...).Want(t, 0, "", "")
	}
}

func TestFullDiskIsAnError(t *testing.T) {
	w := clitest.NewWorld()
	w.Out = failing{syscall.ENOSPC}
	r := w.Run("tenant", "list")
	if r.Code != 1 || !strings.Contains(r.Err, "no space left") {
		t.Errorf("exit %d, stderr %q, want 1 and the reason", r.Code, r.Err)
	}
}

// Help and usage errors need no server.
func TestHelpNeverConnectsToAServer(t *testing.T) {
	var paths [][]string
	var walk func([]string, *cli.Env)
	walk = func(at []string, env *cli.Env) {
		root := newRoot(env)
		cmd, _, err := root.Find(at)
		if err != nil {
			t.Fatal(err)
		}
		paths = append(paths, at)
		for _, c := range cmd.Commands() {
			walk(append(append([]string{}, at...), c.Name()), env)
		}
	}
	walk(nil, &cli.Env{Out: io.Discard, Err: io.Discard})
	if len(paths) < 30 {
		t.Fatalf("%d commands, want all", len(paths))
	}
	for _, path := range paths {
		w := clitest.NewWorld()
		r := w.Run(append(path, "--help")...)
		assert.Equal(t, 0, r.Code, "%v --help", path)
		assert.NotEmpty(t, r.Out, "%v --help", path)
		assert.Empty(t, r.Err, "%v --help", path)
		assert.Empty(t, w.Dialed, "%v --help", path)
	}
}

func TestUsageErrors(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "a.yaml")
	if err := os.WriteFile(file, []byte("slug: acme\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	empty := t.TempDir()
	for _, tt := range []struct{ args, err string }{
		{"tenant gt", "unknown command \"gt\" for \"cpctl tenant\"\n  did you mean \"get\"? see: cpctl tenant --help"},
		{"frobnicate", "unknown command \"frobnicate\" for \"cpctl\"\n  see: cpctl --help"},
		{"status", "unknown command \"status\" for \"cpctl\"\n  did you mean \"cpctl cluster status\"? see: cpctl --help"},
		{"get tenant acme", "unknown command \"get\" for \"cpctl\"\n  the noun comes first: cpctl tenant get acme"},
		{"clientt --help", "unknown command \"clientt\" for \"cpctl\"\n  did you mean \"client\"? see: cpctl --help"},
		{"tenant -h gt", "unknown command \"gt\" for \"cpctl tenant\"\n  did you mean \"get\"? see: cpctl tenant --help"},
		{"tenant creat acme --issuer x", "unknown command \"creat\" for \"cpctl tenant\"\n  did you mean \"create\"? see: cpctl tenant --help"},
		{"help tenat", "unknown command \"tenat\" for \"cpctl\"\n  did you mean \"tenant\"? see: cpctl --help"},
		{"tenant list --json", "unknown flag --json\n  did you mean -o json? see: cpctl tenant list --help"},
		{"tenant create --name", "unknown flag --name\n  did you mean --display-name? see: cpctl tenant create --help"},
		{"client create web --display-name Web", "unknown flag --display-name\n  did you mean --name? see: cpctl client create --help"},
		{"client list --sort-by=name", "unknown flag --sort-by\n  did you mean --sort? see: cpctl client list --help"},
		{"tenant list --show-labels", "unknown flag --show-labels\n  did you mean -o wide, which shows the labels? see: cpctl tenant list --help"},
		{"--yes client delete web", "unknown flag --yes\n  put --yes after \"client delete\""},
		{"-t acme client -y delete web", "unknown flag -y\n  put -y after \"client delete\""},
		{"--contxt client delete web", "unknown flag --contxt\n  did you mean --context? see: cpctl --help"},
		{"client delete --force", "unknown flag --force\n  did you mean --yes, which skips the confirmation? see: cpctl client delete --help"},
		{"client list --force", "unknown flag --force\n  see: cpctl client list --help"},
		{"client secret rotate --grace=1h", "unknown flag --grace\n  did you mean --overlap? see: cpctl client secret rotate --help"},
		{"login --token=secret", "unknown flag --token\n  did you mean --token-file? see: cpctl login --help"},
		{"tenant list --token=secret", "unknown flag --token\n  to use a token, first run \"cpctl login\" with --token-file; see: cpctl tenant list --help"},
		{"tenant create a --dispaly-name x", "unknown flag --dispaly-name\n  did you mean --display-name? see: cpctl tenant create --help"},
		{"-help", "unknown flag -help\n  did you mean --help? see: cpctl --help"},
		{"tenant list -format=json", "unknown flag -format\n  did you mean --output, as in -o json? see: cpctl tenant list --help"},
		{"diff -format=json", "unknown flag -format\n  did you mean --output, as in -o json? see: cpctl diff --help"},
		{"client list -tenant acme", "unknown flag -tenant\n  did you mean --tenant? see: cpctl client list --help"},
		{"client list --sort -tenant -z", "unknown flag -z\n  see: cpctl client list --help"},
		{"tenant list --endpoints x", "unknown flag --endpoints\n  did you mean --server? see: cpctl tenant list --help"},
		{"client create --id web", "unknown flag --id\n  pass the client's ID as an argument, without a flag; see: cpctl client create --help"},
		{"node --id n1", "unknown flag --id\n  did you mean --name? see: cpctl node --help"},
		{"node --bind x", "unknown flag --bind\n  did you mean --listen? see: cpctl node --help"},
		{"node -bootstrap", "unknown flag -bootstrap\n  omit it, because a new node without --join creates a cluster; see: cpctl node --help"},
		{"node --retry-join x", "unknown flag --retry-join\n  did you mean --join? see: cpctl node --help"},
		{"audit --watch", "unknown flag --watch\n  did you mean --follow? see: cpctl audit --help"},
		{"client list --watch", "unknown flag --watch\n  to follow changes, run \"cpctl watch\"; see: cpctl client list --help"},
		{"key rotate --all", "unknown flag --all\n  run the command with -t for each tenant that \"cpctl tenant list -o name\" prints; see: cpctl key rotate --help"},
		{"tenant list -l a=b,c!=d", "-l \"a=b,c!=d\": only KEY=VALUE selectors are supported\n  the list commands accept other conditions, as in --field-selector 'labels.env!=prod'"},
		{"tenant create a -z", "unknown flag -z\n  see: cpctl tenant create --help"},
		{"tenant create a --issuer", "--issuer requires a value"},
		{"tenant create", "missing SLUG\n  see: cpctl tenant create --help"},
		{"tenant get", "missing SLUG\n  see: cpctl tenant get --help"},
		{"client secret revoke web", "missing SECRET-ID\n  see: cpctl client secret revoke --help"},
		{"client verify-secret web cps_x", "pass the secret on stdin: other users can see command-line arguments\n  see: cpctl client verify-secret --help"},
		{"tenant list acme", "unexpected argument \"acme\"\n  see: cpctl tenant list --help"},
		{"key list acme", "unexpected argument \"acme\"\n  to select a tenant, use -t acme; see: cpctl key list --help"},
		{"tenant list -o xml", "invalid value \"xml\" for --output\n  valid formats: table, wide, json, yaml, name"},
		{"tenant list --color red", "invalid value \"red\" for --color\n  valid values: auto, always, never"},
		{"tenant list --timeout soon", "invalid value \"soon\" for --timeout: must be a duration such as 30s, 15m or 7d"},
		{"tenant list --timeout -1s", "invalid value \"-1s\" for --timeout: must be a duration such as 30s, 15m or 7d"},
		{"tenant list --min-index x", "invalid value \"x\" for --min-index: must be a whole number"},
		{"tenant list -l env", "-l \"env\" must be KEY=VALUE"},
		{"tenant list --limit -1", "--limit must be zero or more"},
		{"tenant list -s 10.0.0.1", "--server \"10.0.0.1\" is not a valid address\n  use HOST:PORT, such as 10.0.0.1:7700 or [fd00::1]:7700, or unix:PATH"},
		{"tenant list -s :7700", "--server \":7700\" is not a valid address\n  use HOST:PORT, such as 10.0.0.1:7700 or [fd00::1]:7700, or unix:PATH"},
		{"tenant list -s h:0", "--server \"h:0\" is not a valid address\n  use HOST:PORT, such as 10.0.0.1:7700 or [fd00::1]:7700, or unix:PATH"},
		{"tenant list -s h:65536", "--server \"h:65536\" is not a valid address\n  use HOST:PORT, such as 10.0.0.1:7700 or [fd00::1]:7700, or unix:PATH"},
		{"tenant list -s n1/cpctl.sock", "--server \"n1/cpctl.sock\" is not a valid address\n  for a socket, use unix:n1/cpctl.sock"},
		{"tenant list -s unix:/a,", "--server has an empty address"},
		{"tenant list -s unix:", "--server \"unix:\" has no path"},
		{"tenant list -s /a.sock", "--server \"/a.sock\" is not a valid address\n  for a socket, use unix:/a.sock"},
		{"client list", "no tenant specified\n  pass -t SLUG or set CPCTL_TENANT; for all tenants, pass -A"},
		{"client get client/acme/web -t globex", "client/acme/web is not in tenant \"globex\"\n  omit -t, or remove the tenant from the name"},
		{"tenant get client/acme/web", "\"client/acme/web\" is not a valid tenant name"},
		{"key list", "a tenant is required\n  pass -t SLUG or set CPCTL_TENANT; for all tenants, pass -A; for the platform's own keys, pass --global"},
		{"key list -t acme --global", "-t and --global cannot be used together"},
		{"tenant update acme", "nothing to change\n  pass a field flag, -f FILE or --set PATH=VALUE; see: cpctl tenant update --help"},
		{"tenant update acme issuer=x", "\"issuer=x\" is a field, not a name\n  did you mean: cpctl tenant update acme --set issuer=x"},
		{"tenant update acme --set x", "--set \"x\" must be PATH=VALUE"},
		{"tenant update acme --label =x", "--label \"=x\" must be KEY=VALUE, or KEY- to remove it"},
		{"tenant update a b --issuer x --request-id r", "--request-id can be used with only one name, not 2"},
		{"tenant delete a b --yes --if-revision 4", "--if-revision can be used with only one name, not 2"},
		{"tenant create a --request-id a/b", "--request-id: request ID \"a/b\" must be 1 to 64 letters, digits, \".\", \"_\" or \"-\""},
		{"tenant create a --if-revision 4", "--if-revision must be 0 when creating an object"},
		{"tenant create a b -f -", "-f - can be used with only one name, not 2"},
		{"tenant create a -f " + dir + "/none", dir + "/none: no such file or directory"},
		{"tenant create a -f " + empty, empty + " contains no documents\n  in a directory, only these files are read: *.yaml, *.yml, *.json, *.jsonl"},
		{"client create a b -t acme --secret-out s", "--secret-file and --secret-out require exactly one name, got 2"},
		{"client create a -t acme --public --confidential", "--confidential and --public cannot be used together"},
		{"client create a -t acme --secret-file a --secret-out b", "--secret-file and --secret-out cannot be used together"},
		{"client create a -t acme --secret-out " + dir + "/none/s", "cannot write to " + dir + "/none: no such file or directory"},
		{"client create a -t acme --secret-out " + dir, dir + " is a directory; specify a file"},
		{"scope delete x -t acme --mode maybe", "invalid value \"maybe\" for --mode: must be restrict or detach"},
		{"tenant delete acme", "refusing to delete tenant \"acme\" without confirmation; pass --yes"},
		{"client delete web -t acme", "refusing to delete client \"web\" of tenant \"acme\" without confirmation; pass --yes"},
		{"key revoke k1 -t acme", "refusing to revoke key \"k1\" of \"acme\" without confirmation; pass --yes"},
		{"client secret revoke web s1 -t acme", "refusing to revoke secret \"s1\" of client \"web\" of tenant \"acme\" without confirmation; pass --yes"},
		{"cluster remove n3", "refusing to remove node \"n3\" from the cluster without confirmation; pass --yes"},
		{"cluster leave", "refusing to remove the node at unix:/home/u/.local/state/cpctl/cpctl.sock from the cluster without confirmation; pass --yes"},
		{"cluster leave -y -s 10.0.0.1:7700,10.0.0.2:7700", "leave requires exactly one server, but 2 are configured\n  select the node with --server"},
		{"cluster remove n3 -y --request-id /", "--request-id: request ID \"/\" must be 1 to 64 letters, digits, \".\", \"_\" or \"-\""},
		{"cluster autoremove --min-voters 3", "--min-voters requires --after"},
		{"cluster autoremove --after 0s", "--after 0 would remove every slow member\n  to disable automatic removal, use --off"},
		{"snapshot inspect " + dir + "/none", dir + "/none: no such file or directory"},
		{"restore " + dir + "/none -y", dir + "/none: no such file or directory"},
		{"completion bsh", "unsupported shell \"bsh\"\n  did you mean \"bash\"?"},
		{"bench --clients 1,x", "--clients \"1,x\" must be a comma-separated list of numbers between 1 and 4096"},
		{"bench --count 0", "--count must be between 1 and 1000000"},
	} {
		t.Run(tt.args, func(t *testing.T) {
			w := clitest.NewWorld()
			w.Run(strings.Fields(tt.args)...).Want(t, 2, "", "cpctl: "+tt.err+"\n")
			if len(w.Requests)+len(w.Gets)+len(w.Lists) != 0 || w.Removed != "" {
				t.Error("a request was sent to the cluster")
			}
		})
	}
	t.Run("an empty name", func(t *testing.T) {
		clitest.NewWorld().Run("tenant", "delete", "", "-y").
			Want(t, 2, "", "cpctl: argument 1 is empty\n  see: cpctl tenant delete --help\n")
	})
	t.Run("a variable of the environment", func(t *testing.T) {
		w := clitest.NewWorld()
		w.Env["CPCTL_TIMEOUT"] = "x"
		w.Run("tenant", "list").
			Want(t, 2, "", "cpctl: invalid CPCTL_TIMEOUT=\"x\": must be a duration such as 30s, 15m or 7d\n")
	})
	t.Run("as JSON, before the flags could be read", func(t *testing.T) {
		clitest.NewWorld().Run("tenant", "list", "--nope", "-o", "json").Want(t, 2, "",
			"{\n  \"error\": {\n    \"code\": \"usage\",\n    \"message\": \"unknown flag --nope\",\n    \"hint\": \"see: cpctl tenant list --help\",\n    \"retryable\": false\n  }\n}\n")
	})
}

func TestCommonMistakesGetAHint(t *testing.T) {
	const emergency = "--emergency rotates at once, but APIs may reject new tokens"
	for _, test := range []struct{ args, want string }{
		{args: "tenant list -s https://h:7700", want: "use HOST:PORT without https://"},
		{args: "login http://h:7700/ --token-file -", want: "use HOST:PORT without http://"},
		{args: "client create web --grant x", want: "did you mean --grant-type?"},
		{args: "client create web --redirect x", want: "did you mean --redirect-uri?"},
		{args: "gate --tls x", want: "did you mean --tls-cert-file or --tls-key-file?"},
		{args: "key rotate --emerg", want: "--emerg\n  see: cpctl key rotate --help"},
		{args: "tenant list --addr h:1", want: "did you mean --server?"},
		{args: "node --addr h:1", want: "did you mean --listen?"},
		{args: "key rotate -t acme --force", want: emergency},
		{args: "key rotate -t acme --now", want: emergency},
		{args: "client create a b c", want: "no tenant specified"},
		{args: "client get a b c", want: "no tenant specified"},
		{args: "client delete a b c -y", want: "no tenant specified"},
	} {
		t.Run(test.args, func(t *testing.T) {
			r := clitest.NewWorld().Run(strings.Fields(test.args)...)
			if r.Code != 2 {
				t.Errorf("exit code %d, want 2", r.Code)
			}
			if strings.Count(r.Err, test.want) != 1 {
				t.Errorf("stderr is %q, want %q once", r.Err, test.want)
			}
		})
	}
}
