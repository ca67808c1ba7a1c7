package main

import (
	"bufio"
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/plan"
	"github.com/cpctl/cpctl/pkg/reader"
	"github.com/cpctl/cpctl/test/bench/nodes"
)

// Exit codes of cpctl.
const (
	exitInvalid  = 2
	exitConflict = 5
	exitRefused  = 8
)

// sweepSteps returns the steps in their order. Half of the clients are in the tenant "big", and the others in
// small tenants, so both the size of a tenant and the number of tenants grow.
func sweepSteps() []sweepStep {
	writes := func(args, note string) sweepStep {
		return sweepStep{name: args + note, run: func(s *sweeper) error { return s.cpctl(0, args) }}
	}
	fails := func(code int, args, note string) sweepStep {
		return sweepStep{name: args + note, readOnly: true, run: func(s *sweeper) error { return s.cpctl(code, args) }}
	}
	reads := func(args, note string) sweepStep { return fails(0, args, note) }
	calls := func(name string, run func(*sweeper) error) sweepStep {
		return sweepStep{name: name, readOnly: true, run: run}
	}
	after := func(prepare func(*sweeper) error, step sweepStep) sweepStep {
		step.prepare = prepare
		return step
	}
	undo := func(note string) sweepStep { return after(markRevision("LAST"), writes("undo $LAST --yes", note)) }
	readsOfHistory := func(note string) []sweepStep {
		return []sweepStep{
			reads("history --since 0", note),
			reads("history -t big -o json", note),
			reads("history --limit 10", note),
			reads("history client/big/client-00000001", note),
			reads("client get client-00000001 -t big --revision $FIRST", note),
			reads("audit", note),
			reads("audit client/big/client-00000001", note),
			reads("audit --by nobody", note),
			reads("audit --type client.delete", note),
			reads("audit --verify", note),
			calls("HTTP: all pages of /v1/history?limit=1000"+note, func(s *sweeper) error { return s.getPages("/v1/history?limit=1000") }),
			calls("HTTP: /v1/changes from the start"+note, (*sweeper).streamChanges),
			calls("Go: Watch from the start"+note, (*sweeper).watchChanges),
		}
	}
	const aged = ", after changes by hand"

	return slices.Concat([]sweepStep{
		after((*sweeper).writeInputs, writes("apply -f tenants.jsonl --owner platform", "")),
		reads("lint -f clients", ""),
		writes("import hydra hydra.json -t big --out imported", ", the first"),
		reads("import hydra hydra.json -t big --out imported", ", repeated"),
		writes("import keycloak realms.json --out realms", ", the first"),
		reads("import keycloak realms.json --out realms", ", repeated"),
		fails(exitInvalid, "apply -f invalid.jsonl", ", an error in each"),
		fails(exitInvalid, "apply -f invalid.yaml", ", an error in each"),
		after((*sweeper).markStart, writes("apply -f clients", ", all new")),
		after(markRevision("FIRST"), writes("diff -f clients", ", the first")),
		reads("diff -f clients", ", repeated"),
		reads("diff -f v1.jsonl", ", repeated"),
		after((*sweeper).writeBackupCopies, reads("diff -f clients", ", a backup copy beside each file")),
		reads("diff -f few.jsonl --prune --max-deletes 20000", ""),

		reads("client list -A", ""),
		reads("client list -A -o json", ""),
		reads("client list -A -o wide --sort client_name", ""),
		reads("client list -A -l team=shop", ""),
		reads("client secret list -A", ""),
		reads("client secret identify", ""),
		reads("scope list -A", ""),
		reads("tenant list", ""),
		reads("tenant access big", ""),
		reads("key list -A", ""),
		reads("lint", ""),
		reads("export", ""),
		writes("export --out exported", ", all new"),
		reads("export --out exported --prune", ", none changed"),
		reads("cluster check", ""),
		calls("HTTP: all pages of a tenant's clients", func(s *sweeper) error { return s.getPages("/v1/tenants/big/clients?limit=100") }),
		calls("HTTP: /v1/changes without a cursor", (*sweeper).streamObjects),
		calls("HTTP: /v1/diff of a tenth", func(s *sweeper) error { return s.post("/v1/diff?owner=default", "few.jsonl") }),
		calls("Go: all pages of List", (*sweeper).listPages),
		calls("Go: State", (*sweeper).readState),
		calls("Go: Apply of none changed, in a dry run", (*sweeper).dryRun),
		calls("Go: pkg/reader reads every client", (*sweeper).readFiles),
		calls("a new mirror", (*sweeper).newMirror),

		writes("snapshot save v1.tgz", ""),
		reads("snapshot inspect v1.tgz", ""),
		reads("snapshot verify v1.tgz", ""),
		reads("snapshot copy v1.tgz copy.tgz", ""),
		reads("client list -A --from v1.tgz", ""),
		reads("diff -f v2.jsonl --from v1.tgz", ", all changed"),
		reads("restore v1.tgz --offline --data-dir rebuilt --cluster-key-file n1/cluster.key --name n1", ""),

		writes("diff -f v2.jsonl --out v2.plan", ", all changed"),
		writes("apply --plan v2.plan", ", all changed"),
		reads("history --limit 10", ", after that apply"),
		reads("snapshot diff v1.tgz", ", all changed"),
		undo(", of that apply"),
		fails(exitRefused, "apply -f v2.jsonl", ", refused after the undo"),
		undo(", of that undo"),
		writes("restore v1.tgz -t big --yes", ", all changed"),
		writes("restore v1.tgz --yes", ", half changed"),
		undo(", of that restore"),
		{name: "HTTP: /v1/apply of a tenth", run: func(s *sweeper) error { return s.post("/v1/apply?owner=default&guard_access=false", "few.jsonl") }},
	}, readsOfHistory(""), []sweepStep{
		{name: "Go: Write, which changes each client by hand", run: (*sweeper).changeEach},
		writes("client disable $MANY -t big", ""),
		fails(exitConflict, "undo $FIRST --yes", aged),
		fails(exitRefused, "diff -f v2.jsonl", aged),
		fails(exitRefused, "apply -f v2.jsonl", aged),
		reads("lint", aged),
	}, readsOfHistory(aged), []sweepStep{
		writes("scope delete shared -t big --mode detach --yes", aged),
		undo(", of that deletion"),
		writes("scope delete rare -t big --mode detach --yes", ", which 120 clients have at most"),
		undo(", of that deletion"),
		writes("snapshot save aged.tgz", aged),
		fails(exitRefused, "restore v1.tgz --yes", aged),
		writes("apply -f few.jsonl --prune --max-deletes 20000 --guard-access=false --yes", aged),
		undo(", of that prune"),
		writes("client delete $MANY -t big --yes", aged),
		writes("cluster rekey", ""),
		writes("tenant delete big --yes", aged),
		{name: "a new node", run: (*sweeper).newNode},
		after((*sweeper).stopNodes, reads("history --from n1 --since 0", "")),
		reads("client list -A --from n1", ""),
	})
}

func (s *sweeper) path(name string) string { return filepath.Join(s.Base, name) }

func (s *sweeper) tenantOf(client int) string {
	if client < s.clients/2 {
		return "big"
	}
	return fmt.Sprint("t", client/s.perTenant)
}

func sweepSecret(client int) string {
	random := sha256.Sum256(fmt.Append(nil, client))
	return "cps_" + base64.RawURLEncoding.EncodeToString(random[:])
}

// manifest returns a client's manifest. Each version has another redirect URI, and every other client has a secret.
func (s *sweeper) manifest(client, version int) map[string]any {
	host := fmt.Sprintf("https://app-%d.example", client)
	m := map[string]any{
		"kind": "client", "tenant": s.tenantOf(client), "client_id": nodes.ClientID(client),
		"client_name":   fmt.Sprint("Application ", client),
		"redirect_uris": []string{host + "/callback", fmt.Sprint(host, "/v", version)},
		"labels":        map[string]string{"team": "shop"},
	}
	if client%2 == 0 {
		m["token_endpoint_auth_method"] = "none"
	} else {
		m["client_secret"] = map[string]any{"hashes": []string{pki.HashImported(sweepSecret(client), [16]byte{1})}}
	}
	if s.tenantOf(client) == "big" {
		scopes := []string{"openid", "shared", fmt.Sprint("s", client/20)}
		if client < 120 {
			scopes = append(scopes, "rare")
		}
		m["scopes"] = scopes
	}
	return m
}

// writeInputs writes the files that the steps read.
func (s *sweeper) writeInputs() error {
	files := map[string][]byte{}
	add := func(name, format string, args ...any) { files[name] = fmt.Appendf(files[name], format+"\n", args...) }
	const tenant = `{"kind":"tenant","slug":%q,"issuer":"https://id.example/%[1]s","key_policy":{"alg":"ES256","auto_rotate":true},` +
		`"login":{"upstream":"corp","allow":[{"groups":"staff"}]}}`
	const scope = `{"kind":"scope","tenant":"big","name":%q}`
	add("tenants.jsonl", scope+"\n"+scope, "shared", "rare")

	var exported []map[string]any
	realmClients := map[string][]any{}
	for i := range s.clients {
		slug := s.tenantOf(i)
		if i == 0 || slug != s.tenantOf(i-1) {
			add("tenants.jsonl", tenant, slug)
		}
		if slug == "big" && i%20 == 0 {
			add("tenants.jsonl", scope, fmt.Sprint("s", i/20))
		}

		m := s.manifest(i, 1)
		add("v1.jsonl", "%s", encoded(m))
		add("v2.jsonl", "%s", encoded(s.manifest(i, 2)))
		if i < s.clients/10 {
			add("few.jsonl", "%s", encoded(s.manifest(i, 3)))
		}
		add("invalid.yaml", "---\nno_such_field: 1")
		for _, field := range slices.Sorted(maps.Keys(m)) {
			add(filepath.Join("clients", slug, nodes.ClientID(i)+".yaml"), "%s: %s", field, encoded(m[field]))
			add("invalid.yaml", "%s: %s", field, encoded(m[field]))
		}
		exported = append(exported, map[string]any{"client_id": m["client_id"], "redirect_uris": m["redirect_uris"], "token_endpoint_auth_method": "none"})
		realmClients[slug] = append(realmClients[slug], map[string]any{"clientId": m["client_id"], "redirectUris": m["redirect_uris"], "publicClient": true})
		m["scopes"] = []string{"missing"}
		add("invalid.jsonl", "%s", encoded(m))
	}
	files["hydra.json"] = encoded(exported)
	var realms []any
	for _, slug := range slices.Sorted(maps.Keys(realmClients)) {
		realms = append(realms, map[string]any{"realm": slug, "enabled": true, "clients": realmClients[slug]})
	}
	files["realms.json"] = encoded(realms)

	for name, content := range files {
		if err := errors.Join(os.MkdirAll(filepath.Dir(s.path(name)), 0o700), os.WriteFile(s.path(name), content, 0o600)); err != nil {
			return err
		}
	}
	return nil
}

func encoded(value any) []byte {
	b, _ := json.Marshal(value) // it has only strings and booleans
	return b
}

// writeBackupCopies leaves what "sed -i.bak" leaves.
func (s *sweeper) writeBackupCopies() error {
	for i := range s.clients {
		file := s.path(filepath.Join("clients", s.tenantOf(i), nodes.ClientID(i)+".yaml"))
		if err := os.Link(file, file+".bak"); err != nil {
			return err
		}
	}
	return nil
}

// position returns the cluster's current revision and cursor.
func (s *sweeper) position() (cluster.ReadInfo, error) {
	answer, err := s.client.List(context.Background(), cluster.ListRequest{Kind: "tenant", Limit: 1})
	if err != nil {
		return cluster.ReadInfo{}, err
	}
	return answer.ReadInfo, nil
}

// markStart waits for the tenants' first keys, which would otherwise add revisions later, and keeps the cursor.
func (s *sweeper) markStart() error {
	ctx, cancel := context.WithTimeout(context.Background(), nodes.Patience)
	defer cancel()
	err := s.Until(ctx, "all tenants have keys", func(st *cluster.Status) bool {
		keysets, _ := filepath.Glob(s.path("n1/data/keys/*/keyset.json")) // the pattern is valid
		return len(keysets) >= st.Counts.Tenants
	})
	info, positionErr := s.position()
	s.marks["START"] = info.Cursor
	return errors.Join(err, positionErr)
}

// request sends an HTTP request to the node's socket, and passes the body of a successful response to read.
func (s *sweeper) request(method, path string, body []byte, read func(io.Reader) error) error {
	client := httpClient(s.Nodes[0])
	defer client.CloseIdleConnections()
	req, err := http.NewRequest(method, "http://node"+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	response, err := client.Do(req)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		text, _ := io.ReadAll(io.LimitReader(response.Body, 1000))
		return fmt.Errorf("%s: %s", response.Status, text)
	}
	return read(response.Body)
}

func (s *sweeper) post(path, file string) error {
	body, err := os.ReadFile(s.path(file))
	if err != nil {
		return err
	}
	return s.request(http.MethodPost, path, body, func(r io.Reader) error {
		_, err := io.Copy(io.Discard, r)
		return err
	})
}

func (s *sweeper) getPages(path string) error {
	for next := ""; ; {
		var page struct{ Continue string }
		err := s.request(http.MethodGet, path+next, nil, func(r io.Reader) error { return json.NewDecoder(r).Decode(&page) })
		if err != nil || page.Continue == "" {
			return err
		}
		next = "&continue=" + url.QueryEscape(page.Continue)
	}
}

func (s *sweeper) streamObjects() error { return s.streamUntilNow("/v1/changes") }

func (s *sweeper) streamChanges() error {
	return s.streamUntilNow("/v1/changes?cursor=" + url.QueryEscape(s.marks["START"]))
}

// streamUntilNow reads a stream of changes up to the line with the current cursor.
func (s *sweeper) streamUntilNow(path string) error {
	now, err := s.position()
	if err != nil {
		return err
	}
	return s.request(http.MethodGet, path, nil, func(r io.Reader) error {
		lines := bufio.NewScanner(r)
		for lines.Scan() {
			if bytes.Contains(lines.Bytes(), []byte(now.Cursor)) {
				return nil
			}
		}
		return errors.Join(io.ErrUnexpectedEOF, lines.Err())
	})
}

func (s *sweeper) watchChanges() error {
	now, err := s.position()
	if err != nil {
		return err
	}
	err = s.client.Watch(context.Background(), cluster.WatchRequest{Cursor: s.marks["START"]}, func(_ []cluster.HistoryChange, cursor string) error {
		if cursor == now.Cursor {
			return io.EOF
		}
		return nil
	})
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

func (s *sweeper) listPages() error {
	for req := (cluster.ListRequest{Kind: "client", Tenant: "big", Limit: 100}); ; {
		page, err := s.client.List(context.Background(), req)
		if err != nil || page.Continue == "" {
			return err
		}
		req.Continue = page.Continue
	}
}

func (s *sweeper) readState() error {
	_, err := s.client.State(context.Background(), cluster.StateRequest{Kinds: []string{"tenant", "scope", "client", "keyset"}})
	return err
}

func (s *sweeper) dryRun() error {
	var wanted []plan.Wanted
	for i := range s.clients {
		m := s.manifest(i, 1)
		delete(m, "client_secret")
		wanted = append(wanted, plan.Wanted{Kind: "client", Tenant: s.tenantOf(i), Name: nodes.ClientID(i), Manifest: encoded(m)})
	}
	_, err := s.client.Apply(context.Background(), wanted, cluster.ApplyRequest{Owner: "default", DryRun: true})
	return err
}

// changeEach removes a redirect URI from each client, in a revision of its own.
func (s *sweeper) changeEach() error {
	_, err := nodes.Callers(32, nodes.Numbers(0, s.clients), func(_, i int) error {
		patch := fmt.Appendf(nil, `{"redirect_uris":["https://app-%d.example/callback"]}`, i)
		_, err := s.client.Write(context.Background(), &mutation.Request{Op: mutation.OpClientUpdate, Tenant: s.tenantOf(i), Name: nodes.ClientID(i), Patch: patch})
		return err
	})
	return err
}

func (s *sweeper) readFiles() error {
	files, err := reader.Open(s.path("n1"))
	for i := 0; i < s.clients && err == nil; i++ {
		_, err = files.Client(s.tenantOf(i), nodes.ClientID(i))
	}
	return err
}

func (s *sweeper) newMirror() error {
	if err := s.cpctl(0, "token create --role mirror --name mirror --all-tenants --out mirror.token"); err != nil {
		return err
	}
	mirror, err := s.StartMirror("mirror", s.Nodes[0].Address, s.path("mirror.token"))
	if err != nil {
		return err
	}
	defer mirror.End()
	used, err := mirror.CPU()
	s.others += used
	return err
}

func (s *sweeper) newNode() error {
	if _, err := s.Join(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), nodes.Patience)
	defer cancel()
	return s.Whole(ctx)
}

func (s *sweeper) stopNodes() error {
	for _, n := range slices.Backward(s.Nodes) {
		if err := n.Stop(syscall.SIGTERM); err != nil {
			return err
		}
	}
	s.Nodes = nil
	return nil
}
