package staging

import (
	"context"
	"encoding/binary"
	"sync/atomic"
	"time"
	"uuid"

	"github.com/cpctl/cpctl/internal/base/parallel"
	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/internal/node/core"
	"github.com/cpctl/cpctl/internal/node/propose"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// putsInFlight is the maximum number of pending upload commands (puts). Allowing two lets the next
// put be prepared while the previous one commits, and still leaves in-flight log entries for other
// writers.
const putsInFlight = 2

// packedSize limits the uncompressed size of the documents in one compressed upload command. Other
// writers wait while the command is applied.
const packedSize = 512 << 10

// abortTimeout bounds the command that drops a stage.
const abortTimeout = 10 * time.Second

// Stage is an open staging area, into which documents are uploaded before they are committed. Only
// one goroutine may add documents to it.
type Stage struct {
	ID string

	// Complete means that this node generated the documents (see [mutation.StagePut]).
	Complete bool

	node  core.Node
	actor string

	// The batch for the next put.
	docs []mutation.StageDoc
	size int // size of docs, including per-document overhead

	// Puts in flight.
	slots  chan struct{} // semaphore that limits the puts in flight
	puts   parallel.Group
	failed atomic.Pointer[error] // first error from any put
	sent   atomic.Int64
}

// Open starts a stage, after aborting any abandoned one. The caller must hold the [Lock].
func Open(ctx context.Context, node core.Node, actor string) (*Stage, error) {
	if open := node.Image().OpenStage(); open != nil {
		Abort(node, actor, open.ID)
	}

	s := &Stage{ID: uuid.New().String(), node: node, actor: actor, slots: make(chan struct{}, putsInFlight)}
	return s, s.send(ctx, mutation.SysStageBegin, mutation.StageBegin{Stage: s.ID})
}

// Put adds a document to the current batch. If the batch is full, Put sends it first.
func (s *Stage) Put(ctx context.Context, doc mutation.StageDoc) error {
	size := len(doc.Bytes) + len(doc.Path) + 64
	if s.size+size > packedSize {
		if err := s.sendPut(ctx); err != nil {
			return err
		}
	}
	s.docs = append(s.docs, doc)
	s.size += size
	return nil
}

// Flush sends the current batch and waits for all puts to complete.
func (s *Stage) Flush(ctx context.Context) error {
	err := s.sendPut(ctx)
	s.puts.Wait()
	if failed := s.failed.Load(); failed != nil {
		return *failed
	}
	return err
}

// Sent returns how many bytes of documents are in the stage.
func (s *Stage) Sent() int64 { return s.sent.Load() }

// Abort waits for puts in flight and then drops the stage, which would otherwise block the next
// caller until an election. It has no effect on a committed stage.
func (s *Stage) Abort() {
	s.puts.Wait()
	Abort(s.node, s.actor, s.ID)
}

// Abort discards the staged documents of the stage with the given ID. If it fails, the next
// leader's first entry discards them.
func Abort(node core.Node, actor, id string) {
	ctx, cancel := context.WithTimeout(context.Background(), abortTimeout)
	defer cancel()

	change, err := clusterinfo.NewSystemMutation(mutation.SysStageAbort, mutation.StageAbort{Stage: id})
	if err == nil {
		_, _, _ = node.ProposeOwn(ctx, "", actor, change) // on failure, the next leader drops the stage
	}
}

// sendPut sends the current batch in the background.
func (s *Stage) sendPut(ctx context.Context) error {
	if err := s.failed.Load(); err != nil {
		return *err
	}
	if len(s.docs) == 0 {
		return nil
	}

	docs := s.docs
	s.docs = nil
	s.size = 0
	var size int64
	for _, doc := range docs {
		size += int64(len(doc.Bytes))
	}

	s.slots <- struct{}{}
	s.puts.Go(func() {
		defer func() { <-s.slots }()
		err := s.sendDocs(ctx, docs)
		if err != nil {
			s.failed.CompareAndSwap(nil, &err)
			return
		}
		s.sent.Add(size)
	})
	return nil
}

// sendDocs sends docs in compressed form. It splits a batch that is still too large for one command.
func (s *Stage) sendDocs(ctx context.Context, docs []mutation.StageDoc) error {
	put := mutation.StagePut{Stage: s.ID, Docs: []mutation.StageDoc{}, Packed: mutation.PackDocs(docs), Complete: s.Complete}
	for _, d := range docs {
		put.Size += len(d.Path) + len(d.Bytes) + 2*binary.MaxVarintLen16
	}
	if half := len(docs) / 2; len(put.Packed) > store.MaxStagePut && half > 0 {
		if err := s.sendDocs(ctx, docs[:half]); err != nil {
			return err
		}
		return s.sendDocs(ctx, docs[half:])
	}
	return s.send(ctx, mutation.SysStagePut, put)
}

// send proposes one step and waits until it is applied.
func (s *Stage) send(ctx context.Context, kind mutation.Kind, step any) error {
	change, err := clusterinfo.NewSystemMutation(kind, step)
	if err != nil {
		return err
	}
	return UntilTaken(ctx, func() propose.Outcome {
		_, _, err := s.node.ProposeOwn(ctx, "", s.actor, change)
		return propose.Outcome{Err: err}
	}).Err
}

// UntilTaken retries a proposal while Raft is too busy to accept it, because restarting a whole
// upload would be too expensive.
func UntilTaken(ctx context.Context, try func() propose.Outcome) propose.Outcome {
	outcome := try()
	for outcome.Err == propose.ErrNotTaken && ctx.Err() == nil {
		outcome = try()
	}
	return outcome
}
