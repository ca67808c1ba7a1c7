//go:build linux || darwin

package dev

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/cmd/internal/writing"
	"github.com/cpctl/cpctl/internal/login/loginrules"
	"github.com/cpctl/cpctl/pkg/reader"
	"github.com/cpctl/cpctl/pkg/store"
)

// summary is what an application needs to know. It is also the JSON output.
type summary struct {
	URL     string          `json:"url"`
	Listen  string          `json:"listen"`
	Server  string          `json:"server"` // the value for CPCTL_SERVER
	Tenants []tenantSummary `json:"tenants"`
	Users   users           `json:"users"`

	// Gate is the URL for MCP clients, with --gate.
	Gate string `json:"gate,omitempty"`

	// selectServer is the shell command that selects Server.
	selectServer string
}

type tenantSummary struct {
	Slug          string          `json:"slug"`
	Issuer        string          `json:"issuer"`
	TokenEndpoint string          `json:"token_endpoint"`
	State         string          `json:"state"`
	Login         bool            `json:"login"`
	Registration  string          `json:"registration"`
	Resources     []string        `json:"resources"`
	Clients       []clientSummary `json:"clients"`
}

type clientSummary struct {
	ID           string   `json:"client_id"`
	Secret       string   `json:"client_secret,omitempty"`
	Method       string   `json:"token_endpoint_auth_method"`
	Enabled      bool     `json:"enabled"`
	GrantTypes   []string `json:"grant_types"`
	RedirectURIs []string `json:"redirect_uris"`

	// Unsupported lists the fields that make the provider reject the client.
	Unsupported []string `json:"unsupported,omitempty"`
}

// summarize reads the files that the provider serves.
func summarize(env *cli.Env, p *platform, base, listen string, users users) (*summary, error) {
	s := &summary{URL: base, Listen: listen, Server: "unix:" + p.socket(), Users: users}
	s.selectServer = cli.SelectServer(env, s.Server)
	if p.gate != nil {
		s.Gate = p.gate.api.Resource
	}
	files, err := reader.Open(p.mirrorDir())
	if err != nil {
		return nil, err
	}
	slugs, err := files.Tenants()
	if err != nil {
		return nil, err
	}
	for _, slug := range slugs {
		t, err := files.Tenant(slug)
		ids, idsErr := files.Clients(slug)
		if err := cmp.Or(err, idsErr); err != nil {
			return nil, err
		}
		tenant := tenantSummary{
			Slug: slug, Issuer: t.Issuer, TokenEndpoint: t.Issuer + "/oauth/token", State: t.State, Login: t.Login != nil,
			Registration: cmp.Or(t.Registration, "off"), Resources: []string{}, Clients: []clientSummary{},
		}
		for _, resource := range t.Resources {
			tenant.Resources = append(tenant.Resources, resource.URI)
		}
		for _, id := range ids {
			c, err := files.Client(slug, id)
			if err != nil {
				return nil, err
			}
			client := clientSummary{
				ID: id, Method: c.TokenEndpointAuthMethod, Enabled: c.Enabled, GrantTypes: c.GrantTypes,
				RedirectURIs: c.RedirectURIs, Unsupported: loginrules.UnsupportedFields(c),
			}
			if len(c.Secrets) > 0 {
				client.Secret = testSecret
			}
			tenant.Clients = append(tenant.Clients, client)
		}
		s.Tenants = append(s.Tenants, tenant)
	}
	return s, nil
}

// print writes the text to stderr, and then one line to stdout, for which scripts wait.
func (s *summary) print(env *cli.Env) error {
	if env.GivenFlag("quiet").Value != "true" {
		painter := output.NewPainter(false)
		if env.ErrTerminal {
			painter = env.Style()
		}
		io.WriteString(env.Err, s.text(painter, env.Width())+"\n")
	}
	doc := writing.Document("dev", s)
	if env.Flags.Output != output.FormatJSON {
		return env.Print(doc, s.URL, func() error { return env.Line("ready: " + s.URL) })
	}
	var line bytes.Buffer
	json.Compact(&line, doc) // cannot fail: doc was just encoded
	_, err := fmt.Fprintln(env.Out, &line)
	return err
}

// maxListed limits the clients of a tenant, and the users, in the text.
const maxListed = 20

// text describes the tenants for people. columns is the width of the terminal, or 0.
func (s *summary) text(painter output.Painter, columns int) string {
	var lines []output.Pair
	addList := func(key string, items []string) {
		if more := len(items) - maxListed; more > 0 {
			items = append(items[:maxListed], fmt.Sprintf("and %d more; see -o json", more))
		}
		for _, item := range items {
			lines, key = append(lines, output.Pair{key, item}), ""
		}
	}

	var b strings.Builder
	for _, t := range s.Tenants {
		lines = []output.Pair{{"issuer", t.Issuer}}
		var clients, users []string
		for _, c := range t.Clients {
			clients = append(clients, c.describe())
		}
		for _, user := range s.Users {
			users = append(users, describeUser(user))
		}
		if !t.Login {
			users = []string{`none: the tenant has no "login" field, so it serves only machines; --users adds one if it has applications`}
		}
		if t.State != store.TenantActive {
			addList("state", []string{t.State + ", so it issues no tokens"})
		}
		addList("clients", clients)
		addList("users", users)
		if t.Registration == "open" {
			addList("MCP servers", slices.Clone(t.Resources))
		}
		b.WriteString(painter.Fields(lines, columns) + "\n")
	}

	command := func(intro, line string) {
		fmt.Fprintln(&b, intro)
		for part := range strings.SplitSeq(output.FoldCommand("  "+line, columns), "\n") {
			fmt.Fprintln(&b, painter.Color(output.Green, part))
		}
	}
	command("The clients' secret is "+testSecret+". Try:", s.curlCommand())
	command("To send other commands to this node:", s.selectServer)
	if s.Gate != "" {
		command("A gate protects your server. Give your MCP client this URL:", s.Gate)
	}
	return b.String()
}

func (c clientSummary) describe() string {
	if len(c.Unsupported) > 0 {
		return c.ID + " (rejected, because the provider does not support its " + strings.Join(c.Unsupported, " and ") + ")"
	}
	var facts []string
	if !c.Enabled {
		facts = append(facts, "disabled")
	}
	if c.Method != store.AuthSecretBasic {
		facts = append(facts, strings.Replace(c.Method, store.AuthNone, "public", 1))
	}
	if len(c.RedirectURIs) > 0 {
		facts = append(facts, "redirects to "+c.RedirectURIs[0])
	} else {
		facts = append(facts, c.GrantTypes...)
	}
	return c.ID + " (" + strings.Join(facts, ", ") + ")"
}

// curlCommand returns a request for a service's token or, if there is no service, for the metadata of an issuer.
func (s *summary) curlCommand() string {
	for _, t := range s.Tenants {
		for _, c := range t.Clients {
			isUsable := t.State == store.TenantActive && c.Enabled && len(c.Unsupported) == 0
			if !isUsable || c.Secret == "" || !slices.Contains(c.GrantTypes, store.GrantClientCredentials) {
				continue
			}
			credentials := "-u " + c.ID + ":" + c.Secret // neither contains a special character
			if c.Method == store.AuthSecretPost {
				credentials = "-d client_id=" + c.ID + " -d client_secret=" + c.Secret
			}
			return "curl " + credentials + " -d grant_type=client_credentials " + store.ShellWord(t.TokenEndpoint)
		}
	}
	return "curl " + store.ShellWord(s.Tenants[0].Issuer+"/.well-known/openid-configuration")
}
