//go:build integration

package sequence

import (
	"bytes"
	"encoding/json"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
)

// A state holds the published documents at one revision.
type state struct {
	revision uint64
	at       time.Time // when it was observed

	files   map[string]string // content by path
	tenants map[string]tenant // by slug
	clients map[clientRef]client
	keysets map[string]keyset // by slug, or "global"
}

type clientRef struct{ tenant, id string }

func (r clientRef) String() string { return "client/" + r.tenant + "/" + r.id }
func (r clientRef) path() string   { return "tenants/" + r.tenant + "/clients/" + r.id + ".json" }

func tenantPath(slug string) string { return "tenants/" + slug + "/tenant.json" }

type tenant struct {
	UID         string
	State       string
	DisplayName string `json:"display_name"`
	KeyPolicy   struct {
		JWKSMaxAge string `json:"jwks_max_age"`
	} `json:"key_policy"`
	Login *struct {
		Upstream string
		Restrict []restriction
	}
	Revocations []sessionRevocation `json:"session_revocations"`
	Applied     struct{ Owner string }
}

type client struct {
	UID        string
	Enabled    bool
	Registered bool
	Applied    struct{ Owner string }
	AuthMethod string `json:"token_endpoint_auth_method"`
	Secrets    []storedSecret

	EndedSecrets []storedSecret `json:"ended_secrets"`
}

type storedSecret struct {
	ID, State, Hash string
	ExpiresAt       time.Time `json:"expires_at"`
}

type keyset struct {
	Keys, More []key
	Rotation   struct {
		KID         string
		EffectiveAt time.Time `json:"effective_at"`
	}
	public []jwk // from jwks.json
}

type key struct {
	KID, State string
	JWK        jwk `json:"public_jwk"`
}

// A jwk identifies a public key by its material, whatever its kid is.
type jwk struct{ X, Y, N string }

// uid returns the uid of the document at a path, or "" if there is none.
func (s *state) uid(path string) string {
	var doc struct{ UID string }
	_ = json.Unmarshal([]byte(s.files[path]), &doc) // a missing file has no uid
	return doc.UID
}

// changedPaths returns the documents that differ between two states, sorted.
func changedPaths(a, b *state) []string {
	paths := slices.Concat(slices.Collect(maps.Keys(a.files)), slices.Collect(maps.Keys(b.files)))
	slices.Sort(paths)
	return slices.DeleteFunc(slices.Compact(paths), func(path string) bool { return a.files[path] == b.files[path] })
}

// observe saves the state and reads it back. It waits until the files of all nodes agree with
// the archive, so the rules also hold for what an authorization server reads.
func (w *world) observe() *state {
	var s *state
	poll.Until(w.t, live.Patience, "the files of all nodes match a saved archive", func() bool {
		s = w.saveAndRead()
		return !slices.ContainsFunc(w.Nodes, func(n *live.Node) bool { return !maps.Equal(s.files, publishedFiles(n)) })
	})

	for path, content := range s.files {
		parts := strings.Split(strings.TrimSuffix(path, ".json"), "/")
		owner, doc := parts[1], result{stdout: content}
		switch parts[2] {
		case "tenant":
			s.tenants[owner] = decode[tenant](w, doc)
		case "clients":
			s.clients[clientRef{owner, parts[3]}] = decode[client](w, doc)
		case "keyset":
			ks := decode[keyset](w, doc)
			ks.public = decode[struct{ Keys []jwk }](w, result{stdout: s.files["keys/"+owner+"/jwks.json"]}).Keys
			s.keysets[owner] = ks
		}
	}
	return s
}

func (w *world) saveAndRead() *state {
	s := &state{at: time.Now(), files: map[string]string{},
		tenants: map[string]tenant{}, clients: map[clientRef]client{}, keysets: map[string]keyset{}}

	r := w.run("", "snapshot", "save", "-", "--data-dir", w.Nodes[w.node].Dir)
	if !r.ok() {
		panic(&violation{savedState, "snapshot save fails: " + r.stderr})
	}
	archive, err := snapshot.Read(bytes.NewReader([]byte(r.stdout)), snapshot.Limits{})
	if err != nil {
		panic(&violation{savedState, "the saved archive cannot be read: " + err.Error()})
	}
	checkArchive(archive)

	s.revision = archive.Image.Revision()
	for _, prefix := range []string{"tenants/", "keys/"} {
		for doc := range archive.Image.Scan(prefix) {
			s.files[doc.Path] = string(doc.Bytes)
		}
	}
	return s
}

// publishedFiles reads the documents in a node's data directory. It returns nil if they change
// meanwhile.
func publishedFiles(n *live.Node) map[string]string {
	files, root := map[string]string{}, os.DirFS(n.Data())
	err := fs.WalkDir(root, ".", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".json" {
			return err
		}
		content, err := fs.ReadFile(root, path)
		files[path] = string(content)
		return err
	})
	if err != nil {
		return nil
	}
	return files
}
