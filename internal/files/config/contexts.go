package config

import (
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/cpctl/cpctl/pkg/pki"
)

// DefaultPath returns the default path of the config file, or "" if it is unknown.
func DefaultPath(getenv func(string) string) string {
	switch {
	case filepath.IsAbs(getenv("XDG_CONFIG_HOME")): // XDG says to ignore relative paths
		return filepath.Join(getenv("XDG_CONFIG_HOME"), "cpctl", "config.yaml")
	case filepath.IsAbs(getenv("HOME")):
		return filepath.Join(getenv("HOME"), ".config", "cpctl", "config.yaml")
	case filepath.IsAbs(getenv("AppData")): // on Windows
		return filepath.Join(getenv("AppData"), "cpctl", "config.yaml")
	}
	return ""
}

// Credentials returns the credentials of a context, or nil if it has no certificate.
func Credentials(c *Context) *pki.Credentials {
	if c.Certificate == "" {
		return nil
	}
	return &pki.Credentials{CAPEM: []byte(c.CA), CertPEM: []byte(c.Certificate), KeyPEM: []byte(c.Key)}
}

// Reread returns a context as it is saved now. It returns nil if the context is gone or unreadable, or
// no longer belongs to holder.
func Reread(path, name string, holder pki.Identity) *Context {
	f, err := Read(path)
	if err != nil {
		return nil
	}
	c := f.Find(name)
	if c == nil || c.Certificate == "" {
		return nil
	}
	current, err := Credentials(c).Identity()
	if err != nil || !SameIdentity(holder, current) {
		return nil
	}
	return c
}

// SameIdentity reports whether two certificates have the same holder in the same cluster.
func SameIdentity(a, b pki.Identity) bool {
	sameKind := (a.Trust == "") == (b.Trust == "")
	return sameKind && a.String() == b.String() && a.ClusterID == b.ClusterID
}

// OtherMembers returns the valid network addresses in members that are not servers of c.
func OtherMembers(c *Context, members []string) []string {
	return slices.DeleteFunc(slices.Clone(members), func(address string) bool {
		return !IsAddress(address) || slices.Contains(c.Servers, address)
	})
}

// IsAddress reports whether a server is a valid HOST:PORT.
func IsAddress(server string) bool {
	host, port, err := net.SplitHostPort(server)
	if err != nil || strings.HasPrefix(server, "unix:") {
		return false
	}
	number, err := strconv.ParseUint(port, 10, 16)
	return err == nil && number > 0 && host != "" && !strings.ContainsAny(host, " /")
}
