package store

import "iter"

// Size limits in bytes: MaxStage for all staged documents together, and MaxStagePut for the
// documents in one sys.stage.put command.
const (
	MaxStage    = 512 << 20
	MaxStagePut = 180 << 10 // 240 KiB in base64, which fits in one command
)

const stagePath = "system/stage.json"

// Stage is an upload of documents that spans several commands. A single commit then publishes all
// the documents atomically.
type Stage struct {
	ID    string `json:"id"`
	Actor string `json:"actor"`
	Since Time   `json:"since"`
}

// Staged is the pending change to one path: a new document or a deletion.
type Staged struct {
	Path string
	Doc  *Doc // nil to delete the document
	sum  Digest
}

// OpenStage returns the multi-command upload of documents that is in progress, or nil.
func (s *state) OpenStage() *Stage {
	var st Stage
	if !s.System(stagePath, &st) {
		return nil
	}
	return &st
}

// StagedDocs yields the staged changes, sorted by path.
//
//go:noinline
func (s *state) StagedDocs() iter.Seq[*Staged] {
	return func(yield func(*Staged) bool) {
		treesOf(s).staged.Scan(func(_ string, d *Staged) bool { return yield(d) })
	}
}

// StageBytes returns the size of all staged documents, in bytes.
func (s *state) StageBytes() int64 { return s.stageBytes }

// BeginStage starts an upload of documents that spans several commands; see [Stage].
func (t *Tx) BeginStage(st Stage) error { return t.PutSystem(stagePath, st) }

// PutStaged stages a document, or its deletion if b is nil. The caller must check the
// size.
func (t *Tx) PutStaged(path string, b []byte) error {
	if _, err := ParsePath(path); err != nil {
		return err
	}

	s := Staged{Path: path}
	if b != nil {
		d, err := NewDoc(path, b)
		if err != nil {
			return err
		}
		s.Doc = d
	}
	t.Stage(s)
	return nil
}

// Stage is like [Tx.PutStaged] for a document that is already decoded.
func (t *Tx) Stage(s Staged) {
	var b []byte
	if s.Doc != nil {
		b = s.Doc.Bytes
	}
	s.sum = documentDigest("system/stage/"+s.Path, b)
	t.unstage(s.Path)
	treesOf(&t.state).staged.Set(s.Path, &s)
	t.stateDigest.add(s.sum)
	t.stageBytes += int64(len(b))
}

// unstage removes a path from the stage.
func (t *Tx) unstage(path string) {
	if old, ok := treesOf(&t.state).staged.Delete(path); ok {
		t.stateDigest.sub(old.sum)
		if old.Doc != nil {
			t.stageBytes -= int64(len(old.Doc.Bytes))
		}
	}
}

// CommitStage publishes the staged documents with their bytes unchanged, and closes the
// stage.
func (t *Tx) CommitStage() {
	for s := range t.StagedDocs() {
		if s.Doc == nil {
			t.del(s.Path)
		} else {
			t.put(s.Doc)
		}
	}
	t.DropStage()
}

// DropStage closes the stage without publishing its documents.
func (t *Tx) DropStage() {
	for s := range t.StagedDocs() {
		t.stateDigest.sub(s.sum)
	}
	treesOf(&t.state).staged.Clear()
	t.stageBytes = 0
	t.DeleteSystem(stagePath)
}
