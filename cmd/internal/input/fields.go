package input

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/internal/state/fields"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// Fields holds the input of a create or update command: documents from files, flags that override
// specific fields, and flags that set any field by path.
type Fields struct {
	env     *cli.Env
	Command *cobra.Command
	Files   []string
	labels  []string
	set     []string
	add     []string
	remove  []string
	fields  []field
	lists   []listFlag
}

// field is a flag that sets a document field.
type field struct {
	flag, member string
	value        func() any
}

// Flags returns the flag names for each document field. Flags that accept a value come before
// presets.
func (in *Fields) Flags() map[string][]string {
	flags := map[string][]string{"labels": {"label"}}
	for _, f := range in.fields {
		if in.Command.Flags().Lookup(f.flag).Annotations[presetFlag] == nil {
			flags[f.member] = append([]string{f.flag}, flags[f.member]...)
		} else {
			flags[f.member] = append(flags[f.member], f.flag)
		}
	}
	return flags
}

// presetFlag is the annotation of flags that set a field to a fixed value.
const presetFlag = "preset"

// New adds the input flags to cmd. fields adds the flags that are specific to the object kind.
func New(env *cli.Env, cmd *cobra.Command, fields func(*Fields)) *Fields {
	in := &Fields{env: env, Command: cmd}
	fields(in)
	fs := cmd.Flags()
	fs.StringArrayVarP(&in.Files, "filename", "f", nil, "read JSON or YAML manifests from `FILE` or a directory; use - for stdin (repeatable)")
	fs.StringArrayVar(&in.labels, "label", nil, "set a label with `KEY=VALUE`, or remove one with KEY- (repeatable)")
	fs.StringArrayVar(&in.set, "set", nil, "set any field with `PATH=VALUE`, where VALUE is JSON or plain text (repeatable)")
	fs.StringArrayVar(&in.add, "add", nil, "add an item to a list field with `PATH=VALUE` (repeatable)")
	fs.StringArrayVar(&in.remove, "remove", nil, "remove an item from a list field with `PATH=VALUE` (repeatable)")
	return in
}

// Text adds a flag for a string field.
func (in *Fields) Text(flag, member, usage string) {
	v := in.Command.Flags().String(flag, "", usage)
	in.fields = append(in.fields, field{flag, member, func() any { return *v }})
}

// List adds a repeatable flag for a field that is a list of strings.
func (in *Fields) List(flag, member, usage string) {
	v := in.Command.Flags().StringArray(flag, nil, usage)
	in.fields = append(in.fields, field{flag, member, func() any { return *v }})
	in.lists = append(in.lists, listFlag{flag, member, v})
}

// ReplacesList reports whether the user passed a flag that replaces the named list field.
func (in *Fields) ReplacesList(member string) bool {
	return slices.ContainsFunc(in.lists, func(l listFlag) bool { return l.member == member && in.Command.Flags().Changed(l.flag) })
}

// Switch adds a flag for a boolean field.
func (in *Fields) Switch(flag, member, usage string) {
	v := in.Command.Flags().Bool(flag, false, usage)
	in.Command.Flags().Lookup(flag).Annotations = map[string][]string{cli.FieldSwitch: {member}}
	in.fields = append(in.fields, field{flag, member, func() any { return *v }})
}

// Choice adds a string flag with shell completion for words. The server validates the value.
func (in *Fields) Choice(flag, member, usage string, words ...string) {
	in.Text(flag, member, usage+": "+strings.Join(words, ", "))
	cli.CompleteFlag(in.Command, flag, cli.CompleteWords(words...))
}

// Preset adds a boolean flag that sets a field to a fixed value.
func (in *Fields) Preset(flag, member, value, usage string) {
	v := in.Command.Flags().Bool(flag, false, usage)
	in.Command.Flags().Lookup(flag).Annotations = map[string][]string{presetFlag: {value}}
	in.fields = append(in.fields, field{flag, member, func() any {
		if !*v {
			return nil // --public=false leaves the field unset
		}
		return value
	}})
}

// CompleteList enables shell completion of a flag with the names of objects of one kind.
func (in *Fields) CompleteList(flag, kind string) {
	cli.CompleteFlag(in.Command, flag, cli.CompleteNames(in.env, kind, 0))
}

// FillRequest applies the flags on top of patch and stores the result in req.
func (in *Fields) FillRequest(req *mutation.Request, patch []output.Member) error {
	if err := in.checkLists(); err != nil {
		return err
	}

	var values given
	for _, f := range in.fields {
		if !in.Command.Flags().Changed(f.flag) {
			continue
		}

		v := f.value()
		if v == nil {
			continue
		}

		b, err := output.JSON(v)
		if err != nil {
			return err
		}
		if err := values.add(f.member, b); err != nil {
			return err
		}
		patch = output.Put(patch, f.member, b)
	}

	patch, err := putLabels(patch, in.labels, req.Op, &values)
	if err != nil {
		return err
	}

	kind, _, _ := strings.Cut(string(req.Op), ".")
	req.Set, err = elements(kind, "--set", in.set)
	if err != nil {
		return err
	}

	for _, e := range req.Set {
		if err := values.add(e.Path, e.Value); err != nil {
			return err
		}
	}

	req.Add, err = elements(kind, "--add", in.add)
	if err != nil {
		return err
	}

	req.Remove, err = elements(kind, "--remove", in.remove)
	if err != nil {
		return err
	}
	if len(patch) > 0 {
		req.Patch = output.Object(patch)
	}

	return nil
}

// putLabels merges the --label flags into patch, where null removes a label (RFC 7396). It records
// each label in values to detect conflicting flags.
func putLabels(patch []output.Member, labels []string, op mutation.Op, values *given) ([]output.Member, error) {
	if len(labels) == 0 {
		return patch, nil
	}

	var have []output.Member
	if raw, ok := output.Lookup(patch, "labels"); ok && string(raw) != "null" {
		var err error
		have, err = output.Members(raw)
		if err != nil {
			return nil, cli.Usagef("invalid labels in the manifest: %v", err)
		}
	}

	for _, l := range labels {
		if err := checkSingleLabel("--label", l); err != nil {
			return nil, err
		}

		key, value, isSet := strings.Cut(l, "=")
		bare, isRemoved := strings.CutSuffix(l, "-")
		switch {
		case isSet && key != "":
			if err := values.add("labels."+key, output.Quoted(value)); err != nil {
				return nil, err
			}
			have = output.Put(have, key, output.Quoted(value))
		case !isSet && isRemoved && bare != "":
			if _, there := output.Lookup(have, bare); !there && creates(op) {
				return nil, cli.Usagef("--label %s: there is no label %q to remove", l, bare)
			}
			if err := values.add("labels."+bare, json.RawMessage("null")); err != nil {
				return nil, err
			}
			have = output.Put(have, bare, json.RawMessage("null"))
		default:
			return nil, cli.Usagef("--label %q must be KEY=VALUE, or KEY- to remove it", l)
		}
	}

	return output.Put(patch, "labels", output.Object(have)), nil
}

// elements parses PATH=VALUE arguments. A value is used as JSON if it is valid JSON, and as a
// string otherwise. For string fields, numbers and booleans are also treated as strings.
func elements(kind, flag string, given []string) ([]store.Element, error) {
	var out []store.Element
	for _, g := range given {
		path, value, ok := strings.Cut(g, "=")
		if !ok || path == "" {
			return nil, cli.Usagef("%s %q must be PATH=VALUE", flag, g)
		}

		raw := json.RawMessage(value)
		isWord := json.Valid(raw) && !strings.ContainsAny(value[:1], `"[{n`) // a number, true or false
		if !json.Valid(raw) || (isWord && takesText(kind, path, flag != "--set")) {
			raw = output.Quoted(value)
		}
		out = append(out, store.Element{Path: path, Value: raw})
	}

	return out, nil
}

// takesText reports whether the field at path is a string. If element is true, it instead reports
// whether the field is a list of strings.
func takesText(kind, path string, element bool) bool {
	for _, f := range fields.Of(kind) {
		if f.Type == store.TypeMap && strings.HasPrefix(path, f.Path+".") {
			return true // entries of maps, such as labels, are strings
		}
	}
	f, found := fields.Lookup(kind, path)
	return found && f.Type == store.TypeString && f.List == element
}

// Selector parses the -l flags of a list command.
func Selector(given []string) (map[string]string, error) { return SelectorOf("-l", given) }

// SelectorOf is like [Selector] for a flag with another name.
func SelectorOf(flag string, given []string) (map[string]string, error) {
	labels := make(map[string]string, len(given))
	for _, g := range given {
		key, value, ok := strings.Cut(g, "=")
		if !ok || key == "" {
			return nil, cli.Usagef("%s %q must be KEY=VALUE", flag, g)
		}
		if strings.HasSuffix(key, "!") || strings.HasPrefix(value, "=") || nextCondition().MatchString(value) {
			return nil, cli.Usagef("%s %q: only KEY=VALUE selectors are supported", flag, g).
				WithHint("the list commands accept other conditions, as in --field-selector 'labels.env!=prod'")
		}
		if err := checkSingleLabel(flag, g); err != nil {
			return nil, err
		}
		if old, twice := labels[key]; twice && old != value {
			return nil, cli.Usagef("%s %s cannot be both %q and %q", flag, key, old, value)
		}
		labels[key] = value
	}

	return labels, nil
}
