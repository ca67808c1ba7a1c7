package api

import (
	"encoding/json"
	"fmt"
	"io"
	"net/url"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/support/long"
)

const machineClient = `{"client_id": "batch", "grant_types": ["client_credentials"]}`

func TestRoutesForSingleObjects(t *testing.T) {
	t.Parallel()
	c := live.Found(t, 2)
	leader, follower := c.Leader(), c.Followers()[0]
	must := func(line string) string { return string(c.Must(leader.Server(), strings.Fields(line)...).Stdout) }

	// run runs a subtest against the follower, in a new tenant with the subtest's name.
	run := func(slug string, test func(t *testing.T, node *apiClient, tenant string)) {
		t.Run(slug, func(t *testing.T) {
			node := socket(t, follower)
			node.want(201, "", "POST", "/v1/tenants", `{"slug": "`+slug+`", "key_policy": {"alg": "ES256"}}`)
			test(t, node, "/v1/tenants/"+slug)
		})
	}

	run("dots", func(t *testing.T, node *apiClient, tenant string) {
		for _, name := range []string{".", ".."} {
			node.want(400, "cannot be used in a URL", "POST", tenant+"/scopes", `{"name": "`+name+`"}`)
			node.want(400, "cannot be used in a URL", "POST", "/v1/apply", `{"kind": "scope", "tenant": "dots", "name": "`+name+`"}`)
			node.want(400, "must not contain the segment", "DELETE", tenant+"/clients/"+name, "")
		}
		node.want(404, `scope \"..\" not found`, "DELETE", tenant+"/scopes/%2E%2E", "")
		node.want(201, "", "POST", tenant+"/scopes", `{"name": "../a"}`)
		node.want(200, "", "DELETE", tenant+"/scopes/..%2Fa", "")
		node.want(200, "", "GET", tenant, "")
	})

	run("restrict", func(t *testing.T, node *apiClient, tenant string) {
		const login = `"login": {"upstream": "corp", "allow": [{"groups": "eng"}], "restrict": [%s]}`
		typo := fmt.Sprintf(login, `{"scope": "emial", "allow": []}`)
		node.want(400, "no scope emial", "PATCH", tenant, "{"+typo+"}")
		node.want(400, "no scope emial", "POST", "/v1/tenants", `{"slug": "typo", `+typo+"}")
		node.want(400, "no scope emial", "POST", "/v1/apply", `{"kind": "tenant", "slug": "restrict", `+typo+"}")

		var entries []string
		for i := range 20 {
			entries = append(entries, fmt.Sprintf(`{"client": "https://app.example/%d", "allow": []}`, i))
		}
		node.want(200, `"upstream": "corp"`, "PATCH", tenant, "{"+fmt.Sprintf(login, strings.Join(entries, ","))+"}")
		must("session revoke -t restrict --all --yes")
		node.want(200, `"revoked_at"`, "PATCH", tenant, string(node.want(200, "", "GET", tenant, "").body))

		lifted := node.want(200, `"revoked_at"`, "PATCH", tenant, `{"login": {"restrict": null}, "session_revocations": null}`)
		if note := lifted.header.Get("Cpctl-Note"); !strings.HasSuffix(note, "and 15 more") {
			t.Errorf("the note is %q", note)
		}
	})

	run("lifecycle", func(t *testing.T, node *apiClient, tenant string) {
		node.want(200, "", "POST", tenant+"/clients?dry_run=true", machineClient)
		node.want(404, "", "GET", tenant+"/clients/batch", "")
		created := node.want(201, `"published": true`, "POST", tenant+"/clients", machineClient)
		client := created.header.Get("Location")
		if got := node.want(200, "", "GET", client, ""); got.field(t, "managed_by") != "" || got.header.Get("ETag") != created.header.Get("ETag") {
			t.Errorf("ETag %s after %s:\n%s", got.header.Get("ETag"), created.header.Get("ETag"), got.body)
		}
		node.want(409, "already_exists", "POST", tenant+"/clients", machineClient)
		kept := node.want(200, "", "POST", tenant+"/clients?if_not_exists=true", `{"client_id": "batch", "client_name": "Other"}`)
		if note := kept.header.Get("Cpctl-Note"); !strings.Contains(note, "already exists with different values") {
			t.Errorf("the note is %q", note)
		}

		// A patch keeps the other fields, and null resets a field. The response
		// matches the command's output.
		scope := node.want(201, "", "POST", tenant+"/scopes", `{"name": "https://api.example/orders"}`).header.Get("Location")
		node.want(200, `"description": "Orders"`, "PATCH", scope, `{"description": "Orders"}`)
		node.want(200, "", "PATCH", client, `{"client_name": "Batch", "labels": {"a": "1", "b": "2"}, "scope": "https://api.example/orders"}`)
		node.want(200, `"client_name": "Batch"`, "PATCH", client, "\ufeff{\"labels\": {\"a\": null}}\r\n")
		got := node.want(200, "", "PATCH", client, `{}`)
		if want := must("client update batch -t lifecycle --name Batch -o json"); !reflect.DeepEqual(withoutIndex(t, got.body), withoutIndex(t, []byte(want))) {
			t.Errorf("PATCH returns\n%s\nbut the command prints\n%s", got.body, want)
		}
		node.want(200, `"batch"`, "GET", tenant+"/clients?selector=b%3D2", "")
		node.want(200, `"items": []`, "GET", tenant+"/clients?selector=b%3D2&selector=a%3D1", "")

		// Pruning does not delete objects that were created through the API.
		node.want(200, `"deleted": 0`, "POST", "/v1/apply?prune=true", `{"kind": "scope", "tenant": "lifecycle", "name": "from-git"}`)

		node.want(409, "refused", "DELETE", scope, "")
		node.want(200, "", "DELETE", scope+"?mode=detach", "")
		node.want(200, "client/lifecycle/batch", "DELETE", client+"?dry_run=true", "")
		node.want(200, "client/lifecycle/batch", "DELETE", client, "")
		node.want(404, "", "DELETE", client, "")
		node.want(200, `"deleted": []`, "DELETE", client+"?ignore_not_found=true", "")

		node.want(200, "", "PATCH", tenant, `{"protected": true}`)
		node.want(409, "protected", "DELETE", tenant, "")
		node.want(200, "", "PATCH", tenant, `{"protected": false}`)
		saved, _ := node.want(200, "", "DELETE", tenant, "", "Idempotency-Key", "delete-lifecycle").field(t, "saved").(map[string]any)
		if _, err := os.Stat(fmt.Sprint(saved["path"])); err != nil {
			t.Errorf("no archive was saved before the deletion: %v", err)
		}
		if log := must("audit --type tenant.delete -o json"); !strings.Contains(log, "delete-lifecycle") {
			t.Errorf("the audit log lacks the deletion:\n%s", log)
		}
	})

	run("etags", func(t *testing.T, node *apiClient, tenant string) {
		client := tenant + "/clients/batch"
		first := node.want(201, "", "POST", tenant+"/clients", machineClient).header.Get("ETag")
		second := node.want(200, "", "PATCH", client, `{"enabled": false}`, "If-Match", first).header.Get("ETag")
		deletion := []string{"If-Match", second, "Idempotency-Key", "delete-batch"}
		node.want(200, `"replayed": false`, "DELETE", client, "", deletion...)
		current := node.want(201, "", "POST", tenant+"/clients", machineClient).header.Get("ETag")
		node.want(200, `"replayed": true`, "DELETE", client, "", deletion...)

		// After a restore or a recovery, another client can have the same name and revision.
		revision, _, _ := strings.Cut(current, "-")
		_, oldUID, _ := strings.Cut(second, "-")
		for _, stale := range []string{first, second, revision + "-" + oldUID, `"7"`, "W/" + current} {
			node.want(412, "conflict", "PATCH", client, `{"enabled": false}`, "If-Match", stale)
			node.want(412, "conflict", "PATCH", client, `{}`, "If-Match", stale)
			node.want(412, "conflict", "POST", client+"/rotate-secret", "", "If-Match", stale)
			node.want(412, "conflict", "DELETE", client+"?dry_run=true", "", "If-Match", stale)
			node.want(412, "conflict", "DELETE", client, "", "If-Match", stale)
		}
		node.want(400, "between 1 and 16 ETags", "DELETE", client, "", "If-Match", "")
		node.want(400, "If-None-Match is not supported", "PATCH", client, `{"enabled": false}`, "If-None-Match", "*")
		node.want(400, "If-None-Match is not supported", "DELETE", client, "", "If-None-Match", current)
		node.want(409, "exists", "POST", "/v1/tenants", `{"slug": "etags"}`, "If-None-Match", "*")
		node.want(400, "If-None-Match must be *", "POST", "/v1/tenants", `{"slug": "etags"}`, "If-None-Match", current)
		node.want(200, "", "PATCH", client, `{}`, "If-Match", "*")
		node.want(200, "", "DELETE", client, "", "If-Match", current)
	})

	run("conditions", func(t *testing.T, node *apiClient, tenant string) {
		old := node.want(200, "", "GET", tenant, "").header.Get("ETag")
		current := node.want(200, "", "PATCH", tenant, `{"display_name": "A"}`).header.Get("ETag")
		for _, tags := range []string{current, "W/" + current, old + ", " + current, "*"} {
			if got := node.want(304, "", "GET", tenant, "", "If-None-Match", tags).header.Get("ETag"); got != current {
				t.Errorf("If-None-Match: %s: ETag = %s, want %s", tags, got, current)
			}
		}
		node.want(200, "", "GET", tenant, "", "If-None-Match", old)
		node.want(200, "", "GET", tenant, "", "If-Match", old+", "+current)
		node.want(412, "conflict", "GET", tenant, "", "If-Match", old, "If-None-Match", current)
		node.want(412, "conflict", "GET", tenant, "", "If-Match", "W/"+current)

		// Any ETag in the list may match. A retry is replayed even though its ETags are now stale.
		list := []string{"If-Match", old + `, "other", "999999-other", ` + current, "Idempotency-Key", "etag-list"}
		node.want(200, `"replayed": false`, "PATCH", tenant, `{"display_name": "B"}`, list...)
		node.want(200, `"replayed": true`, "PATCH", tenant, `{"display_name": "B"}`, list...)
		node.want(409, "request_id_reused", "PATCH", tenant, `{"display_name": "C"}`, list...)
		node.want(412, "conflict", "PATCH", tenant, `{"display_name": "C"}`, list[:2]...)

		// If the object has changed again, the response to a retry has only its name and revision.
		node.want(200, "", "PATCH", tenant, `{"display_name": "D"}`)
		if retry := node.want(200, `"slug": "conditions"`, "PATCH", tenant, `{"display_name": "B"}`, list...); retry.field(t, "display_name") != nil {
			t.Errorf("the retry returns a later version:\n%s", retry.body)
		}

		node.want(404, "not_found", "DELETE", tenant+"/clients/none?ignore_not_found=true", "", "If-Match", "*")

		// HEAD does not start a stream, so the connection serves the next request.
		node.http.Timeout = time.Minute
		node.want(200, "", "HEAD", "/v1/changes", "")
		node.want(200, "", "HEAD", tenant, "")
	})

	run("secrets", func(t *testing.T, node *apiClient, tenant string) {
		client := tenant + "/clients/batch"
		check := func(text string, secret any) {
			t.Helper()
			node.want(200, text, "POST", client+"/check", fmt.Sprintf(`{"client_secret": %q}`, secret))
		}
		colleague := port(t, c, export(t, c, "operator", "secrets"))
		var secrets []any
		for i, r := range []struct {
			status     int
			path, body string
		}{{201, tenant + "/clients", machineClient}, {200, client + "/rotate-secret?overlap=1h", ""}} {
			key := []string{"Idempotency-Key", fmt.Sprint("a-private-key-", i)}
			first := node.want(r.status, `"client_secret": "cps_`, "POST", r.path, r.body, key...)
			again := socket(t, leader).want(r.status, `"replayed": true`, "POST", r.path, r.body, key...)
			secret := first.field(t, "client_secret")
			if secret != again.field(t, "client_secret") || first.header.Get("Cache-Control") != "no-store" {
				t.Errorf("POST %s: %v\n%s\nand then\n%s", r.path, first.header, first.body, again.body)
			}
			if other := colleague.send("POST", r.path, r.body, key...); other.field(t, "client_secret") != nil {
				t.Errorf("another identity gets the secret:\n%s", other.body)
			}
			secrets = append(secrets, secret)
		}
		check(`"state": "retiring"`, secrets[0])
		check(`"state": "active"`, secrets[1])
		node.want(409, "request_id_reused", "POST", client+"/rotate-secret?overlap=2h", "", "Idempotency-Key", "a-private-key-1")
		if records := must("audit -o json") + must("history -t secrets -o json"); strings.Contains(records, "a-private-key") {
			t.Errorf("the key from which a secret is derived was recorded:\n%s", records)
		}

		const imported = "kAe1vHs0mC6gyrJdTz7mN2wQpXbVfLuE"
		node.want(400, "requires overlap=0s", "POST", client+"/rotate-secret?reason=leaked", "")
		node.want(200, "", "POST", client+"/rotate-secret?overlap=0s&reason=in+a+log", `{"client_secret": "`+imported+`"}`)
		if list := must("client secret list batch -t secrets --revoked"); !strings.Contains(list, "in a log") {
			t.Errorf("the reason was not stored:\n%s", list)
		}
		check(`"good": true`, imported)
		check(`"good": false`, secrets[1])
	})

	run("errors", func(t *testing.T, node *apiClient, tenant string) {
		client := tenant + "/clients/batch"
		node.want(201, "", "POST", tenant+"/clients", machineClient)
		for _, r := range []struct{ text, method, path, body string }{
			{"did you mean", "PATCH", client, `{"enabld": false}`},
			{"a slug cannot be changed", "PATCH", tenant, `{"slug": "other"}`},
			{"take_over=true", "PATCH", tenant, `{"applied": {"owner": "platform"}}`},
			{"merge patch", "PATCH", client, `[{"op": "replace", "path": "/enabled", "value": false}]`},
			{"rotate-secret", "PATCH", client, `{"client_secret": "` + chosenSecret + `"}`},
			{"no documents", "PATCH", client, ""},
			{"lifecycle", "PATCH", client, `{"tenant": "lifecycle"}`},
			{"kind", "POST", tenant + "/clients", `{"kind": "scope", "name": "orders"}`},
			{"is missing", "POST", tenant + "/scopes", `{}`},
			{"is missing", "POST", "/v1/tenants", `{"display_name": "Acme"}`},
			{"cannot refer to a file", "POST", tenant + "/clients", `{"client_secret": {"file": "web.secret"}}`},
			{"takes no body", "DELETE", client, `{"dry_run": true}`},
			{"dry_run", "DELETE", client + "?dry-run=true", ""},
			{"restrict or detach", "DELETE", tenant + "/scopes/email?mode=force", ""},
			{"?overlap=1h", "POST", client + "/rotate-secret", `{"overlap": "0s"}`},
			{"overlap", "POST", client + "/rotate-secret?overlap=soon", ""},
			{"for since", "GET", "/v1/history?since=soon", ""},
			{"continue", "GET", "/v1/history?continue=x", ""},
			{"continue", "GET", "/v1/history?limit=1&continue=1.0.9223372036854775807", ""},
			{"is not in tenant", "GET", "/v1/history?tenant=acme&object=tenant/errors", ""},
			{"tenant", "GET", "/v1/changes?tenant=No+Slug", ""},
		} {
			node.want(400, r.text, r.method, r.path, r.body)
		}
		node.want(404, "not_found", "GET", "/v1/history?tenant=erors", "")
		wrong := node.want(405, "use PATCH", "PUT", client, "{}")
		if allow := wrong.header.Get("Allow"); allow != "GET, HEAD, PATCH, DELETE" || strings.Contains(string(wrong.body), "prune") {
			t.Errorf("Allow: %s\n%s", allow, wrong.body)
		}
	})

	run("history", func(t *testing.T, node *apiClient, tenant string) {
		node.want(201, "", "POST", "/v1/tenants", `{"slug": "bystander", "key_policy": {"alg": "ES256"}}`)
		for i := range 4 {
			node.want(200, "", "PATCH", tenant, fmt.Sprintf(`{"display_name": "Name %d"}`, i))
			node.want(201, "", "POST", "/v1/tenants/bystander/scopes", fmt.Sprintf(`{"name": "s%d"}`, i))
		}
		type page struct {
			Items    []any
			Continue string
		}
		decode := func(b []byte) (p page) {
			if err := json.Unmarshal(b, &p); err != nil {
				t.Fatal(err)
			}
			return p
		}
		// The tenant's first revision also creates its system scopes, so some pages end in the middle
		// of that revision.
		for query, flags := range map[string]string{"tenant=history": "-t history", "object=tenant/history": "tenant/history", "by=nobody": "--by nobody"} {
			want := decode([]byte(must("history -o json " + flags))).Items
			for _, limit := range []int{0, 1, 3} {
				path := fmt.Sprintf("/v1/history?%s&limit=%d", query, limit)
				p := decode(node.want(200, "", "GET", path, "").body)
				got := p.Items
				for p.Continue != "" && len(p.Items) == limit {
					p = decode(node.want(200, "", "GET", path+"&continue="+url.QueryEscape(p.Continue), "").body)
					got = append(got, p.Items...)
				}
				if !reflect.DeepEqual(got, want) {
					t.Errorf("GET %s returns %d changes that differ from the command's %d", path, len(got), len(want))
				}
			}
		}

		soon := time.Now().Add(time.Hour).Unix()
		for bound, wantChanges := range map[string]bool{"since": false, "until": true} {
			path := fmt.Sprintf("/v1/history?%s=%d", bound, soon)
			if got := decode(node.want(200, "", "GET", path, "").body).Items; (len(got) > 0) != wantChanges {
				t.Errorf("GET %s returns %d changes, want some: %t", path, len(got), wantChanges)
			}
		}
	})

	run("streams", func(t *testing.T, node *apiClient, tenant string) {
		must("key rotate --global --alg ES256")
		must("key rotate -t streams")
		for _, query := range []string{"?object=keyset/global", "?tenant=global"} {
			next, _ := node.follow(query)
			reset, object, end := next(), next(), next()
			assert.Equal(t, "reset", reset.Type, "first event of %s", query)
			assert.Equal(t, "keyset/global", object.Name, "second event of %s", query)
			assert.Equal(t, "progress", end.Type, "third event of %s", query)
		}

		for slug, want := range map[string]string{"streams": "tenant/streams", "global": "keyset/global"} {
			got := filepath.Join(t.TempDir(), "got")
			// The hook stops the watch after the first batch.
			c.Cpctl(leader.Server(), nil, "watch", "-t", slug, "--state", got+".state", "--exec", "cat >"+got+"; kill $PPID", "--timeout", "1m")
			lines, _ := os.ReadFile(got)
			var names []string
			for line := range strings.Lines(string(lines)) {
				var e event
				if err := json.Unmarshal([]byte(line), &e); err == nil && e.Type == "object" {
					names = append(names, e.Name)
				}
			}
			if !slices.Contains(names, want) || slices.ContainsFunc(names, func(name string) bool { return strings.Split(name, "/")[1] != slug }) {
				t.Errorf("the hook of watch -t %s gets %q", slug, names)
			}
		}
	})

	t.Run("openapi", func(t *testing.T) {
		node := socket(t, follower)
		response, err := node.http.Get(node.base + "/v1/openapi.json")
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		served, _ := io.ReadAll(response.Body)
		if want, err := os.ReadFile("../../docs/openapi.json"); err != nil || string(served) != string(want) {
			t.Errorf("the node does not serve docs/openapi.json: status %d, %v", response.StatusCode, err)
		}
	})
}

// An EventSource reconnects only if the status is 200.
func TestEventStreamWithoutALeaderAsksForARetry(t *testing.T) {
	long.Test(t)
	t.Parallel()
	c := live.Found(t, 2)
	leader, follower := c.Leader(), c.Followers()[0]
	leader.Kill()
	_, response := socket(t, follower).follow("?cursor=now", "Accept", "text/event-stream")
	body, err := io.ReadAll(response.Body)
	assert.Equal(t, 200, response.StatusCode, "body: %s", body)
	assert.Equal(t, "text/event-stream", response.Header.Get("Content-Type"))
	assert.Regexp(t, `\nretry: 1000\n\n$`, string(body), "read error: %v", err)
}
