//go:build linux || darwin

package dev

import (
	"cmp"
	"encoding/json"
	"fmt"
	"html/template"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/manifest"
	"github.com/cpctl/cpctl/internal/base/claims"
	"github.com/cpctl/cpctl/pkg/provider"
	"github.com/cpctl/cpctl/pkg/provider/server"
	"github.com/cpctl/cpctl/pkg/store"
)

// users holds the claims that an SSO would send for each test user.
type users []claims.Set

const (
	userExample = "- {sub: ana, email: ana@acme.example, email_verified: true, groups: [eng]}"
	maxUsers    = 1000
)

// readUsers reads the --users file, or returns the sample users if path is empty. The file has the syntax of
// a list of manifests.
func readUsers(env *cli.Env, path string) (all users, _ error) {
	if path == "" {
		return users{
			{"sub": "ana", "name": "Ana", "email": "ana@acme.example", "email_verified": true, "groups": []any{"eng"}},
			{"sub": "ben", "name": "Ben", "email": "ben@acme.example", "email_verified": true, "groups": []any{"sales"}},
		}, nil
	}
	docs, err := manifest.Read(env, []string{path}, manifest.Limits{})
	if err != nil {
		return nil, err
	}
	if len(docs) > maxUsers {
		return nil, cli.Usagef("%s has more than %d users", path, maxUsers)
	}

	var refusals []manifest.Refusal
	for _, d := range docs {
		user, _ := claims.Parse(d.JSON) // Read accepts only objects
		if field, problem := all.check(user); problem != "" {
			err := store.Invalid("user", []store.Field{{Path: field, Message: problem}}).WithHint("write each user like this: %s", userExample)
			refusals = append(refusals, manifest.Refusal{Document: d, Err: err})
		}
		all = append(all, user)
	}
	return all, manifest.LocateAll(refusals)
}

// check returns the first claim that keeps a user from joining the list.
func (all users) check(user claims.Set) (name, problem string) {
	for _, name := range []string{"sub", "email"} {
		text, isText := user[name].(string)
		switch {
		case user[name] == nil && name == "sub":
			return name, "is missing"
		case user[name] == nil:
		case !isText || text == "":
			return name, "must be text; put a number in quotes"
		case all.find(text) != nil:
			return name, fmt.Sprintf("%q already identifies another user", text)
		}
	}
	if _, isBool := user["email_verified"].(bool); !isBool && user["email_verified"] != nil {
		return "email_verified", "must be true or false"
	}
	return "", ""
}

// find returns the user with the given sub or email address, or nil.
func (all users) find(name string) claims.Set {
	for _, user := range all {
		if name != "" && (user.Text("sub") == name || strings.EqualFold(user.Text("email"), name)) {
			return user
		}
	}
	return nil
}

// identify returns the user who was chosen on the page or by a login_hint, and otherwise shows the page. It
// implements [ssoprovider.Config.Identify].
func (all users) identify(w http.ResponseWriter, r *http.Request, login *provider.Login) claims.Set {
	name := r.PostFormValue("user")
	if !slices.Contains(login.Prompt, "select_account") {
		name = cmp.Or(name, login.LoginHint)
	}
	if user := maps.Clone(all.find(name)); user != nil {
		user["auth_time"] = json.Number(fmt.Sprint(time.Now().Unix()))
		user[testUserClaim] = true
		return user
	}

	escape := template.HTMLEscapeString
	var body strings.Builder
	body.WriteString(`<main><h1>Choose a test user</h1><p class="soft">This page replaces your company's SSO.</p>`)
	if name != "" {
		fmt.Fprintf(&body, `<p class="warning" role="alert">No test user has the sub or email <bdi>%s</bdi>.</p>`, escape(name))
	}
	body.WriteString(`<form method="post">`)
	for _, user := range all {
		fmt.Fprintf(&body, `<button name="user" value="%s">%s</button>`, escape(user.Text("sub")), escape(describeUser(user)))
	}
	server.WritePage(w, http.StatusOK, "Choose a test user", template.HTML(body.String()+"</form></main>"))
	return nil
}

// describeUser returns a name that works as a login_hint, and the user's groups.
func describeUser(user claims.Set) string {
	name := cmp.Or(user.Text("email"), user.Text("sub"))
	if groups := strings.Join(claims.Texts(user["groups"]), ", "); groups != "" {
		return name + " (" + groups + ")"
	}
	return name
}
