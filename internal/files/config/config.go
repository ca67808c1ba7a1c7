// Package config reads and writes the config file, which holds a user's contexts. A context is a
// named set of server addresses, credentials and a default tenant.
//
// The file contains private keys, so only its owner may have access. A certificate and its key are
// written together, so that a crash cannot leave a mismatched pair. The package does not connect to
// clusters.
package config

import (
	"fmt"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/internal/base/lazy"
	"github.com/cpctl/cpctl/pkg/store"
)

// FormatVersion is the format version of the files that this build writes.
const FormatVersion = "1.0"

// File is the content of a config file. The zero value has no contexts.
type File struct {
	Current  string // name of the current context, or ""
	Contexts []Context
}

// Context holds the settings for connecting to one cluster.
type Context struct {
	Name        string     `yaml:"name"`
	Servers     []string   `yaml:"servers,omitempty"` // HOST:PORT or unix:PATH; empty for the local node
	Tenant      string     `yaml:"tenant,omitempty"`
	CA          string     `yaml:"ca,omitempty"`          // PEM; one or more CA certificates
	Certificate string     `yaml:"certificate,omitempty"` // PEM
	Key         PrivateKey `yaml:"key,omitempty"`         // PEM; the private key for Certificate
}

// PrivateKey is a private key that package fmt prints as a placeholder. Convert it to a string to
// get the key itself.
type PrivateKey string

// Format prints a placeholder for every verb.
func (k PrivateKey) Format(f fmt.State, _ rune) {
	if k != "" {
		fmt.Fprint(f, "[private key]")
	}
}

// maxContexts limits the number of contexts, because every command reads the whole
// file.
const maxContexts = 100

var namePattern = lazy.Regexp(`^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$`)

const nameHint = "use 1 to 64 letters, digits, dots, dashes or underscores, starting with a letter or digit"

// CheckName returns an error if name is not a valid context name.
func CheckName(name string) error {
	if !namePattern().MatchString(name) {
		return store.Errorf(store.CodeInvalid, "invalid context name %q", name).
			WithHint("%s", nameHint)
	}
	return nil
}

// Find returns the named context, or nil.
func (f *File) Find(name string) *Context {
	i := slices.IndexFunc(f.Contexts, func(c Context) bool { return c.Name == name })
	if i < 0 {
		return nil
	}
	return &f.Contexts[i]
}

// Names returns the names of all contexts, sorted.
func (f *File) Names() []string {
	names := make([]string, len(f.Contexts))
	for i, c := range f.Contexts {
		names[i] = c.Name
	}
	slices.Sort(names)
	return names
}

// Put adds a context, or replaces the one with the same name.
func (f *File) Put(c Context) {
	if existing := f.Find(c.Name); existing != nil {
		*existing = c
		return
	}
	f.Contexts = append(f.Contexts, c)
	slices.SortFunc(f.Contexts, func(a, b Context) int { return strings.Compare(a.Name, b.Name) })
}

// Delete removes a context and reports whether it existed. If it was the current one,
// there is no current context afterwards.
func (f *File) Delete(name string) bool {
	before := len(f.Contexts)
	f.Contexts = slices.DeleteFunc(f.Contexts, func(c Context) bool { return c.Name == name })
	if f.Current == name {
		f.Current = ""
	}
	return len(f.Contexts) < before
}

// check validates the names and the number of contexts.
func (f *File) check() error {
	if len(f.Contexts) > maxContexts {
		return store.Errorf(store.CodeInvalid, "too many contexts: %d (maximum %d)", len(f.Contexts), maxContexts).
			WithHint("delete unused contexts: cpctl context delete NAME")
	}

	seen := map[string]bool{}
	for i, c := range f.Contexts {
		if !namePattern().MatchString(c.Name) { // do not print the name: it may be a misplaced private key
			return store.Errorf(store.CodeInvalid, "context %d has an invalid name", i+1).WithHint("%s", nameHint)
		}
		if seen[c.Name] {
			return store.Errorf(store.CodeInvalid, "duplicate context %q", c.Name)
		}
		seen[c.Name] = true
	}

	return nil
}
