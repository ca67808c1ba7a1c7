package documents

import (
	"strings"
	"testing"

	"github.com/cpctl/cpctl/cmd/internal/clitest"
)

// Every flag value either takes effect or causes an error. None is dropped or
// misinterpreted.
func TestFieldFlagsRejectAmbiguousValues(t *testing.T) {
	for _, tt := range []struct{ args, err string }{
		{"client create a -t acme --redirect-uri https://a/1,https://a/2",
			"--redirect-uri \"https://a/1,https://a/2\" contains more than one value\n  repeat the flag: --redirect-uri https://a/1 --redirect-uri https://a/2\n  to use it as a single value: --set 'redirect_uris=[\"https://a/1,https://a/2\"]'"},
		{"client create a -t acme --scope openid,email",
			"--scope \"openid,email\" contains more than one value\n  repeat the flag: --scope openid --scope email\n  to use it as a single value: --set 'scopes=[\"openid,email\"]'"},
		{"client create a -t acme --grant-type refresh_token,client_credentials",
			"--grant-type \"refresh_token,client_credentials\" contains more than one value\n  repeat the flag: --grant-type refresh_token --grant-type client_credentials"},
		{"scope create a -t acme --claim b,c", "--claim \"b,c\" contains more than one value\n  repeat the flag: --claim b --claim c"},
		{"client create a -t acme --add redirect_uris=https://a/1,com.example:/cb",
			"--add \"redirect_uris=https://a/1,com.example:/cb\" contains more than one value\n  repeat the flag, or use --set to pass it as a single value"},
		{"tenant create a --label a=b,c=d", "--label \"a=b,c=d\" contains more than one label\n  repeat the flag: --label a=b --label c=d\n  to use it as a single value: --set labels.a=b,c=d"},
		{"tenant update a --label a-,b-", "--label \"a-,b-\" contains more than one label\n  repeat the flag: --label a- --label b-"},
		{"tenant create a --label a-", "--label a-: there is no label \"a\" to remove"},
		{"tenant list -l a=b,c=d", "-l \"a=b,c=d\" contains more than one label\n  repeat the flag: -l a=b -l c=d"},
		{"tenant list -l env!=prod", "-l \"env!=prod\": only KEY=VALUE selectors are supported\n  the list commands accept other conditions, as in --field-selector 'labels.env!=prod'"},
		{"scope create a,b -t acme", "\"a,b\" looks like a comma-separated list of names\n  separate names with spaces: cpctl scope create a b\n  to create a scope with a comma in its name, use a manifest: -f FILE"},
		{"client update web -t acme --enabled false", "--enabled false: the value of --enabled must follow an equals sign\n  write --enabled=false; if false is a name, put it before the flag"},
		{"client update web -t acme --enabled 0", "--enabled 0: the value of --enabled must follow an equals sign\n  write --enabled=false; if 0 is a name, put it before the flag"},
		{"tenant delete acme -qy no", "-qy no: the value of --yes must follow an equals sign\n  write --yes=false; if no is a name, put it before the flag"},
		{"tenant create -f a -f a", "-f a was specified more than once"},
		{"tenant create a --label b=1 --label b=2", "labels.b is set to both \"1\" and \"2\"\n  remove one of the flags"},
		{"tenant create a --label b=1 --label b-", "labels.b is set to both \"1\" and null\n  remove one of the flags"},
		{"tenant update a --label b=1 --set labels.b=2", "labels.b is set to both \"1\" and \"2\"\n  remove one of the flags"},
		{"client create a -t acme --name A --set client_name=B", "client_name is set to both \"A\" and \"B\"\n  remove one of the flags"},
		{"client create a -t acme --scope b --scope c --set scopes=[\"d\"]", "scopes is set to both [\"b\",\"c\"] and [\"d\"]\n  remove one of the flags"},
		{"tenant update a --set settings.b=1 --set settings={\"c\":2}", "--set settings would replace settings.b, which is also set\n  set the parent field first, or remove one of the flags"},
	} {
		t.Run(tt.args, func(t *testing.T) {
			w := clitest.NewWorld()
			w.Run(strings.Fields(tt.args)...).Want(t, 2, "", "cpctl: "+tt.err+"\n")
			if len(w.Requests)+len(w.Lists) != 0 {
				t.Error("a request was sent to the cluster")
			}
		})
	}
}

func TestFieldFlagsAcceptUnambiguousValues(t *testing.T) {
	for args, want := range map[string]string{
		"client create a -t acme --redirect-uri https://a/cb?x=1,2":                        `{"redirect_uris":["https://a/cb?x=1,2"]}`,
		"tenant create a --label note=a,b":                                                 `{"labels":{"note":"a,b"}}`,
		"client update false -t acme --enabled":                                            `{"enabled":true}`,
		"tenant create --if-not-exists no --display-name Norge":                            `{"display_name":"Norge"}`,
		"client update web -t acme --name A --name B":                                      `{"client_name":"B"}`,
		"tenant update acme --label a=1 --label a.b=2 --label a=1":                         `{"labels":{"a":"1","a.b":"2"}}`,
		"tenant update acme --display-name --enabled --state false":                        `{"display_name":"--enabled","state":"false"}`,
		"client update a -t acme --enabled=false -o name -o json":                          `{"enabled":false}`,
		"client create a -t acme --name x --scope urn:a;b --grant-type client_credentials": `{"client_name":"x","grant_types":["client_credentials"],"scopes":["urn:a;b"]}`,
	} {
		t.Run(args, func(t *testing.T) {
			w := clitest.NewWorld()
			r := w.Run(strings.Fields(args)...)
			if len(w.Requests) != 1 || clitest.CompactText(string(w.Requests[0].Patch)) != want {
				t.Errorf("%+v, sent %v, want %s", r, w.Written(), want)
			}
		})
	}
}

// Wrapper scripts put defaults before their caller's arguments: cpctl -t acme "$@".
func TestRepeatedFlagUsesTheLastValue(t *testing.T) {
	w := clitest.NewWorld()
	r := w.Run(strings.Fields("-t acme --timeout 9s client create web -t other --public --stop-on-warning=false")...)
	if len(w.Requests) != 1 || w.Requests[0].Tenant != "other" {
		t.Errorf("%+v, sent %v, want client/other/web", r, w.Written())
	}
}

func TestFieldFlagsDoNotSuggestASingleValueWithSpaces(t *testing.T) {
	clitest.NewWorld().Run("client", "create", "acme/a", "--scope", "openid email").Want(t, 2, "",
		"cpctl: --scope \"openid email\" contains more than one value\n  repeat the flag: --scope openid --scope email\n")
	clitest.NewWorld().Run("client", "create", "acme/a", "--add", "redirect_uris=https://a/1, https://a/2").Want(t, 2, "",
		"cpctl: --add \"redirect_uris=https://a/1, https://a/2\" contains more than one value\n  repeat the flag\n")
}
