package applier

import (
	"encoding/json"
	"runtime"
	"strings"
	"testing"
	"weak"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

func (w *world) stage(id string, docs ...mutation.StageDoc) {
	w.t.Helper()
	w.must(w.system(mutation.SysStageBegin, mutation.StageBegin{Stage: id}))
	w.must(w.system(mutation.SysStagePut, mutation.StagePut{Stage: id, Docs: docs}))
}

// commit returns the mutation that commits the staged upload of an archive with
// the given revision.
func (w *world) commit(id string, revision uint64) mutation.Mutation {
	over := w.image().Overlay()
	over.CommitStage()
	return w.system(mutation.SysStageCommit, mutation.StageCommit{
		Stage:    id,
		Base:     w.tx.Counters().Revision,
		Digest:   over.DataDigest(),
		Revision: revision,
	})
}

// expecting adds an expected revision to a commit.
func (w *world) expecting(revision uint64, m mutation.Mutation) mutation.Mutation {
	w.t.Helper()
	var c mutation.StageCommit
	w.fatal(json.Unmarshal(m.Payload, &c))
	c.Expect = &revision
	return w.system(m.Kind, c)
}

// doc converts a stored document to a staged one.
func doc(d *store.Doc) mutation.StageDoc { return mutation.StageDoc{Path: d.Path, Bytes: d.Bytes} }

func put(id string, docs ...mutation.StageDoc) mutation.StagePut {
	return mutation.StagePut{Stage: id, Docs: docs}
}

func TestStage(t *testing.T) {
	web := doc(populated(t).tx.Get(clientAt("acme", "web")))
	const stagePath = "system/stage.json"
	check(t, []rule{
		{
			fact: "opens",
			command: func(w *world) []mutation.Mutation {
				return one(w.system(mutation.SysStageBegin, mutation.StageBegin{Stage: "st1"}))
			},
			changes: stagePath,
		},
		{
			fact: "refuses a second stage",
			command: func(w *world) []mutation.Mutation {
				w.stage("st1")
				return one(w.system(mutation.SysStageBegin, mutation.StageBegin{Stage: "st2"}))
			},
			code: store.CodeConflict,
			says: "another restore is in progress",
		},
		{
			fact: "keeps staged documents invisible",
			command: func(w *world) []mutation.Mutation {
				w.stage("st1")
				return one(w.system(mutation.SysStagePut, put("st1", web, mutation.StageDoc{Path: tenantAt("globex")})))
			},
		},
		{
			fact: "refuses packed documents at level 1",
			command: func(w *world) []mutation.Mutation {
				w.stage("st1")
				packed := mutation.PackDocs([]mutation.StageDoc{web})
				return one(w.system(mutation.SysStagePut, mutation.StagePut{Stage: "st1", Packed: packed}))
			},
			code: store.CodeRefused,
			says: "uploading objects in packed form requires cluster level 2",
		},
		{
			fact: "refuses unchecked documents at level 1",
			command: func(w *world) []mutation.Mutation {
				w.stage("st1")
				upload := mutation.StagePut{Stage: "st1", Docs: []mutation.StageDoc{web}, Complete: true}
				return one(w.system(mutation.SysStagePut, upload))
			},
			code: store.CodeRefused,
			says: "requires cluster level 2",
		},
		{
			fact: "refuses a document that is not valid",
			command: func(w *world) []mutation.Mutation {
				w.stage("st1")
				bad := web
				bad.Bytes = []byte(strings.Replace(string(web.Bytes), "client_secret_basic", "client_secret_magic", 1))
				return one(w.system(mutation.SysStagePut, put("st1", doc(w.tx.Get(tenantAt("acme"))), bad)))
			},
			code: store.CodeInvalid,
			says: "token_endpoint_auth_method: ",
		},
		{
			fact: "refuses a document that is not canonical",
			command: func(w *world) []mutation.Mutation {
				w.stage("st1")
				bad := web
				bad.Bytes = append([]byte(" "), web.Bytes...)
				return one(w.system(mutation.SysStagePut, put("st1", bad)))
			},
			code: store.CodeInvalid,
			says: "not in canonical form",
		},
		{
			fact: "refuses a document of a newer format",
			command: func(w *world) []mutation.Mutation {
				w.stage("st1")
				bad := web
				bad.Bytes = []byte(strings.Replace(string(web.Bytes), `"1.0"`, `"1.1"`, 1))
				return one(w.system(mutation.SysStagePut, put("st1", bad)))
			},
			code: store.CodeNewer,
			says: "format version",
		},
		{
			fact: "refuses a document at another's path",
			command: func(w *world) []mutation.Mutation {
				w.stage("st1")
				misplaced := mutation.StageDoc{Path: clientAt("globex", "web"), Bytes: web.Bytes}
				return one(w.system(mutation.SysStagePut, put("st1", misplaced)))
			},
			code: store.CodeInvalid,
			says: "tenant: ",
		},
		{
			fact: "refuses a system document",
			command: func(w *world) []mutation.Mutation {
				w.stage("st1")
				system := mutation.StageDoc{Path: ClusterPath, Bytes: []byte("{}\n")}
				return one(w.system(mutation.SysStagePut, put("st1", system)))
			},
			code: store.CodeInvalid,
			says: "not a valid object path",
		},
		{
			fact: "refuses to delete an invalid path",
			command: func(w *world) []mutation.Mutation {
				w.stage("st1")
				return one(w.system(mutation.SysStagePut, put("st1", mutation.StageDoc{Path: "../../etc/passwd"})))
			},
			code: store.CodeInvalid,
			says: "not a valid object path",
		},
		{
			fact: "refuses documents of a stage that is not open",
			command: func(w *world) []mutation.Mutation {
				w.stage("st1")
				return one(w.system(mutation.SysStagePut, put("st2", web)))
			},
			code: store.CodeConflict,
			says: "upload st2 was canceled",
		},
		{
			fact: "refuses to abort another stage",
			command: func(w *world) []mutation.Mutation {
				w.stage("st1")
				return one(w.system(mutation.SysStageAbort, mutation.StageAbort{Stage: "st2"}))
			},
			code: store.CodeConflict,
			says: "was canceled",
		},
		{
			fact: "is dropped on abort",
			command: func(w *world) []mutation.Mutation {
				w.stage("st1", web, mutation.StageDoc{Path: tenantAt("globex")})
				return one(w.system(mutation.SysStageAbort, mutation.StageAbort{Stage: "st1"}))
			},
			changes: stagePath,
		},
		{
			fact: "is dropped when a new leader starts",
			command: func(w *world) []mutation.Mutation {
				w.stage("st1", web)
				return one(w.system(mutation.SysEpoch, mutation.Epoch{Node: "id1", Term: 2}))
			},
			changes: stagePath + " " + EpochPath,
		},
		{
			fact: "refuses a commit of another stage",
			command: func(w *world) []mutation.Mutation {
				w.stage("st1")
				return one(w.commit("st2", 0))
			},
			code: store.CodeConflict,
			says: "was canceled",
		},
		{
			fact: "refuses a commit after the leader changed",
			command: func(w *world) []mutation.Mutation {
				w.stage("st1", mutation.StageDoc{Path: clientAt("acme", "web")})
				m := w.commit("st1", 0)
				w.must(w.system(mutation.SysEpoch, mutation.Epoch{Node: "id1", Term: 2}))
				return one(m)
			},
			code: store.CodeConflict,
			says: "a new leader was elected; nothing was changed",
		},
		{
			fact: "is stale if the state changed",
			command: func(w *world) []mutation.Mutation {
				w.stage("st1", mutation.StageDoc{Path: clientAt("acme", "web")})
				m := w.commit("st1", 0)
				w.must(w.updateTenant("globex", `{"display_name":"changed"}`))
				return one(m)
			},
			code: stale,
			says: "the cluster is at revision 13, but the archive was compared with revision 12",
		},
		{
			fact: "commits at the expected revision",
			command: func(w *world) []mutation.Mutation {
				w.stage("st1", mutation.StageDoc{Path: clientAt("acme", "web")})
				return one(w.expecting(12, w.commit("st1", 0)))
			},
			changes: clientAt("acme", "web") + " " + stagePath,
		},
		{
			fact: "refuses a commit at another revision",
			command: func(w *world) []mutation.Mutation {
				w.stage("st1", mutation.StageDoc{Path: clientAt("acme", "web")})
				w.must(w.updateTenant("globex", `{"display_name":"changed"}`))
				return one(w.expecting(12, w.commit("st1", 0)))
			},
			code: store.CodeConflict,
			says: "the cluster is at revision 13, expected 12; nothing was changed",
		},
		{
			fact: "reports a conflict for a change after the comparison",
			command: func(w *world) []mutation.Mutation {
				w.stage("st1", mutation.StageDoc{Path: clientAt("acme", "web")})
				m := w.expecting(12, w.commit("st1", 0))
				w.must(w.updateTenant("globex", `{"display_name":"changed"}`))
				return one(m)
			},
			code: store.CodeConflict,
			says: "the cluster is at revision 13, expected 12; nothing was changed",
		},
		{
			fact: "refuses a commit with the wrong digest",
			command: func(w *world) []mutation.Mutation {
				w.stage("st1", mutation.StageDoc{Path: clientAt("acme", "web")})
				m := w.commit("st1", 0)
				w.must(w.system(mutation.SysStagePut, put("st1", mutation.StageDoc{Path: clientAt("acme", "api")})))
				return one(m)
			},
			code: store.CodeIntegrity,
			says: "nothing was changed",
		},
	})
}

// Documents are restored byte for byte, with their own revisions. The state's revision
// continues above both its own and the archive's.
func TestStagedUploadIsCommittedAtomically(t *testing.T) {
	for _, c := range []struct {
		fact    string
		archive uint64 // the archive's revision
		want    uint64
	}{
		{"an archive of an older revision", 3, 14}, // 12 from the populated state, plus the deletion and the commit
		{"an archive of a newer revision", 1000, 1001},
	} {
		w := populated(t)
		archive := w.image()
		system := w.tx.Get(ClusterPath)
		m := w.delete(mutation.TenantDelete, "acme", "", 0)
		w.must(m)
		w.stage("st1")
		for d := range archive.Scan("") {
			if d.Path != ClusterPath {
				w.must(w.system(mutation.SysStagePut, put("st1", doc(d))))
			}
		}
		if w.tx.DataDigest() == archive.DataDigest() {
			t.Fatalf("%s: restored before its commit", c.fact)
		}
		res := w.must(w.commit("st1", c.archive))
		if got := w.tx.DataDigest(); got != archive.DataDigest() {
			t.Errorf("%s: the digest is %s, want %s", c.fact, got, archive.DataDigest())
		}
		if got := w.tx.Counters().Revision; got != c.want || res.Revision != c.want {
			t.Errorf("%s: revision %d (answered %d), want %d", c.fact, got, res.Revision, c.want)
		}
		assert.Same(t, system, w.tx.Get(ClusterPath), "%s: the cluster's record must be untouched", c.fact)
		assert.Nil(t, w.tx.OpenStage(), "%s: open stage", c.fact)
		assert.Zero(t, w.tx.StageBytes(), "%s: staged bytes", c.fact)
		if wrong := inconsistent(w.image()); wrong != "" {
			t.Errorf("%s: %s", c.fact, wrong)
		}
		w.must(w.updateClient("acme", "web", `{"description":"after"}`))
	}
}

// A staged upload is part of the replicated state.
func TestStagedUploadSurvivesARestart(t *testing.T) {
	w := populated(t)
	w.stage("st1", mutation.StageDoc{Path: clientAt("acme", "web")}, doc(w.tx.Get(clientAt("acme", "api"))))
	w.restart()
	w.must(w.commit("st1", 0))
	if w.tx.Get(clientAt("acme", "web")) != nil || w.tx.Get(clientAt("acme", "api")) == nil {
		t.Error("the commit after the restart did something else")
	}
}

func TestStagedUploadSizeIsBounded(t *testing.T) {
	w := populated(t)
	w.stage("st1")
	part := make([]byte, 64<<20) // one buffer shared by eight paths
	for i := range int(store.MaxStage)/len(part) - 1 {
		w.fatal(w.tx.PutStaged(store.JWKSPath(string(rune('a'+i))), part))
	}
	web := doc(w.tx.Get(clientAt("acme", "web")))
	w.fatal(w.tx.PutStaged(store.JWKSPath("last"), part[:len(part)-len(web.Bytes)]))
	w.must(w.system(mutation.SysStagePut, put("st1", web)))
	if got := w.tx.StageBytes(); got != store.MaxStage {
		t.Fatalf("%d bytes are staged, want %d", got, store.MaxStage)
	}
	api := doc(w.tx.Get(clientAt("acme", "api")))
	before, c := w.image(), w.command(w.system(mutation.SysStagePut, put("st1", api)))
	wantRefused(t, w, before, c, w.apply(c), rule{code: store.CodeRefused, says: "must not exceed 512 MiB"})
}

// Documents that were unpacked together must not share a buffer, or one
// surviving document would keep all of it alive.
func TestUnpackedDocumentsDoNotShareMemory(t *testing.T) {
	stays, goes := restoredTogether(t)
	runtime.GC()
	runtime.GC() // what the first cycle finds is freed by the second
	if goes.Value() != nil {
		t.Error("the memory of a document is held by another one")
	}
	runtime.KeepAlive(stays)
}

func restoredTogether(t *testing.T) (stays *store.Doc, goes weak.Pointer[byte]) {
	w := atLevel2(t)
	docs := []mutation.StageDoc{doc(w.tx.Get(clientAt("acme", "web"))), doc(w.tx.Get(tenantAt("acme")))}
	w.must(w.system(mutation.SysStageBegin, mutation.StageBegin{Stage: "s"}))
	w.must(w.system(mutation.SysStagePut, mutation.StagePut{Stage: "s", Packed: mutation.PackDocs(docs)}))
	w.must(w.commit("s", 0))
	return w.tx.Get(docs[0].Path), weak.Make(&w.tx.Get(docs[1].Path).Bytes[0])
}

// An archived document may break a rule that was added later, but it must belong at its path.
func TestStageValidatesArchivedDocuments(t *testing.T) {
	upload := func(level uint32, from, to string, replacements ...string) func(*world) []mutation.Mutation {
		return func(w *world) []mutation.Mutation {
			w.raise(level)
			w.stage("st1")
			text := strings.NewReplacer(replacements...).Replace(string(w.tx.Get(from).Bytes))
			return one(w.system(mutation.SysStagePut, put("st1", mutation.StageDoc{Path: to, Bytes: []byte(text)})))
		}
	}
	web, tenant := clientAt("acme", "web"), tenantAt("acme")
	const revision = `"create_revision"`
	const gated = "\"gated\": true,\n  " + revision
	rules := []rule{
		rejects("invalid below level 3", upload(2, web, web, actor, "nobody"), store.CodeInvalid, "updated_by"),
		rejects("newer format", upload(3, web, web, `"1.0"`, `"1.1"`), store.CodeNewer, "format version"),
		rejects("undecodable", upload(3, web, web, "true", "1"), store.CodeInvalid, "must be true or false"),
		rejects("system path", upload(3, web, ClusterPath), store.CodeInvalid, "not a valid object path"),
		accepts("field of this level", upload(7, tenant, tenant, revision, gated)),
		rejects("field of a higher level", upload(6, tenant, tenant, revision, gated),
			store.CodeRefused, "cluster level 7"),
	}
	for _, path := range []string{tenant, web, scopeAt("acme", "openid"), store.KeysetPath("acme")} {
		elsewhere := strings.Replace(path, "acme", "globex", 1)
		rules = append(rules,
			accepts("invalid "+path, upload(3, path, path, actor, "nobody")),
			rejects("misplaced "+path, upload(3, path, elsewhere, actor, "nobody"),
				store.CodeInvalid, `must be "globex"`))
	}
	check(t, rules)
}

func TestStageRejectsDamagedPackedDocuments(t *testing.T) {
	w := atLevel2(t)
	w.stage("st1")
	upload := mutation.StagePut{Stage: "st1", Packed: mutation.PackDocs([]mutation.StageDoc{{Path: tenantAt("acme")}})}
	w.must(w.system(mutation.SysStagePut, upload))
	upload.Packed = upload.Packed[:len(upload.Packed)/2]
	wantResult(t, "truncated", w.do(w.system(mutation.SysStagePut, upload)), store.CodeInvalid, "unpack documents")
}

func TestStageCommitChecksRevisionsAndLevel(t *testing.T) {
	for _, tt := range []struct {
		name      string
		level     uint32
		revision  uint64 // of the archive
		reinstate bool
		code      store.Code
		reason    string
	}{
		{"valid", 3, 100, false, "", ""},
		{"document newer than its archive", 3, 99, false, store.CodeIntegrity, "higher than the archive's revision"},
		{"reinstate", 4, 100, true, "", ""},
		{"reinstate below level 4", 3, 100, true, store.CodeRefused, "requires cluster level 4"},
	} {
		w := populated(t)
		w.raise(tt.level)
		client, err := store.Stamp(w.createClient("acme", "new", machine).Payload, 100, 100)
		w.fatal(err)
		w.stage("st1", mutation.StageDoc{Path: clientAt("acme", "new"), Bytes: client})
		commit := edited(w, w.commit("st1", tt.revision), func(c *mutation.StageCommit) { c.Reinstate = tt.reinstate })
		wantResult(t, tt.name, w.do(commit), tt.code, tt.reason)
	}
}

func TestStageChecksThePathsOfDocumentsFromTheLeader(t *testing.T) {
	w := atLevel2(t)
	w.stage("st1")
	upload := put("st1", doc(w.tx.Get(clientAt("acme", "web"))))
	upload.Complete = true
	w.must(w.system(mutation.SysStagePut, upload))
	upload.Docs[0].Path = ClusterPath
	rejected := w.do(w.system(mutation.SysStagePut, upload))
	wantResult(t, "system path", rejected, store.CodeInternal, "not a valid object path")
}
