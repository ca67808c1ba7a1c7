package documents

import (
	"strings"
	"testing"

	"github.com/cpctl/cpctl/cmd/internal/clitest"
)

// What was typed has an effect or is an error: no value is dropped, none is taken
// for another.
func TestNoValueIsTakenForAnother(t *testing.T) {
	for _, tt := range []struct{ args, err string }{
		{"client create a -t acme --redirect-uri https://a/1,https://a/2",
			"--redirect-uri \"https://a/1,https://a/2\" is more than one value\n  repeat the flag: --redirect-uri https://a/1 --redirect-uri https://a/2\n  to take it as it is: --set 'redirect_uris=[\"https://a/1,https://a/2\"]'"},
		{"client create a -t acme --scope openid,email",
			"--scope \"openid,email\" is more than one value\n  repeat the flag: --scope openid --scope email\n  to take it as it is: --set 'scopes=[\"openid,email\"]'"},
		{"client create a -t acme --add redirect_uris=https://a/1,com.example:/cb",
			"--add \"redirect_uris=https://a/1,com.example:/cb\" is more than one value\n  repeat the flag; --set takes a value as it is"},
		{"tenant create a --label a=b,c=d", "--label \"a=b,c=d\" is more than one label\n  repeat the flag: --label a=b --label c=d\n  to take it as it is: --set labels.a=b,c=d"},
		{"tenant update a --label a-,b-", "--label \"a-,b-\" is more than one label\n  repeat the flag: --label a- --label b-"},
		{"tenant create a --label a-", "--label a-: there is no label \"a\" to remove"},
		{"tenant list -l a=b,c=d", "-l \"a=b,c=d\" is more than one label\n  repeat the flag: -l a=b -l c=d"},
		{"tenant list -l env!=prod", "-l \"env!=prod\": only KEY=VALUE can be selected\n  for other conditions list all with -o json and filter the labels, with jq for example"},
		{"scope create a,b -t acme", "\"a,b\" is several names in one\n  separate them by spaces: cpctl scope create a b\n  a scope with a comma in its name is created from a document: -f FILE"},
		{"client update web -t acme --enabled false", "--enabled false: the value of --enabled goes behind =\n  write --enabled=false; if false is a name, put it in front of the flag"},
		{"client update web -t acme --enabled 0", "--enabled 0: the value of --enabled goes behind =\n  write --enabled=false; if 0 is a name, put it in front of the flag"},
		{"tenant delete acme -qy no", "-qy no: the value of --yes goes behind =\n  write --yes=false; if no is a name, put it in front of the flag"},
		{"tenant create -f a -f a", "-f a is given twice"},
		{"tenant create a --label b=1 --label b=2", "labels.b takes one value and has two, \"1\" and \"2\"\n  leave one of them out"},
		{"tenant create a --label b=1 --label b-", "labels.b takes one value and has two, \"1\" and null\n  leave one of them out"},
		{"tenant update a --label b=1 --set labels.b=2", "labels.b takes one value and has two, \"1\" and \"2\"\n  leave one of them out"},
		{"client create a -t acme --name A --set client_name=B", "client_name takes one value and has two, \"A\" and \"B\"\n  leave one of them out"},
		{"client create a -t acme --scope b --scope c --set scopes=[\"d\"]", "scopes takes one value and has two, [\"b\",\"c\"] and [\"d\"]\n  leave one of them out"},
		{"tenant update a --set settings.b=1 --set settings={\"c\":2}", "--set settings would replace settings.b, which is given too\n  set the whole first, or leave one of them out"},
	} {
		t.Run(tt.args, func(t *testing.T) {
			w := clitest.NewWorld()
			w.Run(strings.Fields(tt.args)...).Want(t, 2, "", "cpctl: "+tt.err+"\n")
			if len(w.Requests)+len(w.Lists) != 0 {
				t.Error("the cluster was asked")
			}
		})
	}
}

func TestWhatIsOneValueIsTaken(t *testing.T) {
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

// Wrapper scripts set defaults in front of the arguments of their caller: cpctl -t acme "$@".
func TestTheLastValueOfAFlagCounts(t *testing.T) {
	w := clitest.NewWorld()
	r := w.Run(strings.Fields("-t acme --timeout 9s client create web -t other --public")...)
	if len(w.Requests) != 1 || w.Requests[0].Tenant != "other" {
		t.Errorf("%+v, sent %v, want client/other/web", r, w.Written())
	}
}
