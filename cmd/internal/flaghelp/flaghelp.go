// Package flaghelp describes flags in the help of cpctl and cpctl-provider. It replaces pflag's own format, which adds
// [=true|false] to every switch. It leaves the layout to its callers, so that the provider links no terminal library.
package flaghelp

import (
	"strings"

	"github.com/spf13/pflag"
)

// A Row is the help for one flag.
type Row struct {
	// Name is indented, and includes the shorthand and the name of the value.
	Name        string
	Description string
}

// Rows returns the help for the visible flags, and the length of the longest name.
func Rows(flags *pflag.FlagSet) (rows []Row, longest int) {
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Hidden || f.Deprecated != "" {
			return
		}
		name := "      --" + f.Name
		if f.Shorthand != "" {
			name = "  -" + f.Shorthand + ", --" + f.Name
		}
		value, usage := pflag.UnquoteUsage(f)
		name = strings.TrimRight(name+" "+value, " ")
		rows = append(rows, Row{name, usage + Default(f)})
		longest = max(longest, len(name))
	})
	return rows, longest
}

// Default returns the " (default X)" suffix for a flag's help, or "" for a zero default.
func Default(f *pflag.Flag) string {
	switch f.DefValue {
	case "", "0", "0s", "false", "[]":
		return ""
	}
	return " (default " + f.DefValue + ")"
}
