// Package console decides how a command prints: in which format, on which stream, how wide, and with
// which colors. It applies the global flags and the properties of the terminal, and leaves the
// formatting itself to package output.
//
// Results go to stdout, and everything else to stderr, so that scripts can parse stdout. Start reading at
// [Console.Show], which prints the result of a change, [Console.View], which prints that of a read, and
// [Console.Note]. Commands reach them through cli.Env, which adds List.
package console

import (
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/cpctl/cpctl/cmd/internal/envvars"
	"github.com/cpctl/cpctl/pkg/store"
)

// Console holds the output streams of a command, and the flags and variables that it was started with.
// A copy can print to other streams.
type Console struct {
	Out, Err io.Writer

	OutTerminal, ErrTerminal bool

	Columns func() int // terminal width of Out, falling back to Err; may be nil or return 0
	Rows    func() int // terminal height of Out; may be nil or return 0

	Getenv func(string) string // reads an environment variable; if nil, all variables count as unset
	Now    func() time.Time    // clock for nodes and for ages in output; time.Now if nil

	// OutLost reports why output written to Out would be lost, for example because stdout is closed. It
	// returns "" if Out is usable.
	OutLost func() string

	// The remaining fields are specific to one invocation.

	Command   *cobra.Command      // the running command; nil until its flags have been parsed
	Flags     GlobalFlags         // flags shared by all commands
	Skimmable bool                // the reader of Out may stop early, as head does, without causing an error
	Amend     func(string) string // adds flags to the commands that a note or warning suggests; may be nil

	documents   int  // number of documents printed so far, to know when a separator is needed
	dryRunNoted bool // NoteDryRun has printed its note
}

// GlobalFlags are the values of the flags of every command. cli.Env.AddFlags defines and describes them.
type GlobalFlags struct {
	Server    string
	DataDir   string
	Tenant    string
	Output    string
	NoHeaders bool
	Timeout   time.Duration // 0 means no limit
	Color     string
	Quiet     bool
	Verbose   bool
	NoInput   bool
	Context   string
	Config    string
	CA        string
	Cert      string
	Key       string

	StopOnWarning bool // see cli.WarnOrStop

	Set    *pflag.FlagSet  // all global flags
	Filled map[string]bool // flags whose value comes from the environment

	// UnlockFiles has every value of --unlock-file.
	UnlockFiles []string

	// Tenants has every value of a repeated --tenant. Tenant has the last one.
	Tenants []string

	TenantGiven  bool // the tenant was set with --tenant, not by CPCTL_TENANT
	TimeoutGiven bool // the timeout was set with --timeout or CPCTL_TIMEOUT
}

// CodeUsage is the code of errors in the command line itself.
const CodeUsage store.Code = "usage"

// IsSet reports whether cmd has a boolean flag that is true.
func IsSet(cmd *cobra.Command, flag string) bool {
	if cmd == nil {
		return false
	}
	value, _ := cmd.Flags().GetBool(flag) // false without such a flag
	return value
}

// IsEmptyFlag reports whether a flag is on the command line with an empty value.
func IsEmptyFlag(cmd *cobra.Command, name string) bool {
	f := cmd.Flags().Lookup(name)
	if f == nil || !f.Changed {
		return false
	}
	if list, ok := f.Value.(pflag.SliceValue); ok {
		return !slices.ContainsFunc(list.GetSlice(), func(value string) bool { return value != "" })
	}
	return f.Value.String() == ""
}

// Height returns the terminal height of Out, or 0 if it is unknown.
func (c *Console) Height() int {
	if c.Rows == nil {
		return 0
	}
	return c.Rows()
}

// Width returns the terminal width of Out, or 0 if Out is not a terminal or its width is unknown.
func (c *Console) Width() int { return c.columnsOf(c.OutTerminal) }

// ErrWidth is like [Console.Width], but for stderr.
func (c *Console) ErrWidth() int { return c.columnsOf(c.ErrTerminal) }

// ReadingWidth is like [Console.Width], but capped so that long text stays readable.
func (c *Console) ReadingWidth() int {
	const widest = 100
	return min(c.Width(), widest)
}

func (c *Console) columnsOf(terminal bool) int {
	if !terminal || c.Columns == nil {
		return 0
	}
	return c.Columns()
}

// CIVariable returns the name of the variable that shows that this is a CI job, or "" if it is none.
func (c *Console) CIVariable() string {
	for _, name := range envvars.CI {
		if !slices.Contains([]string{"", "false", "0"}, strings.ToLower(c.Variable(name))) {
			return name
		}
	}
	return ""
}

// PrintsToCILog reports whether a CI job prints a table, which is then likely to end up in its log. Some runners
// attach a terminal, so that makes no difference.
func (c *Console) PrintsToCILog() bool {
	return c.CIVariable() != "" && c.PrintsTable()
}

// Variable returns the value of an environment variable, or "" if it is not set.
func (c *Console) Variable(name string) string {
	if c.Getenv == nil {
		return ""
	}
	return c.Getenv(name)
}

// CurrentTime returns the current time.
func (c *Console) CurrentTime() time.Time {
	if c.Now == nil {
		return time.Now()
	}
	return c.Now()
}
