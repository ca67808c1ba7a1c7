package sim

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/node"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/pkg/store"
)

// This file connects packages node and rpc in the same way as "cpctl node", whose code is
// internal to cmd and changes process-wide settings.

// openNode starts a node and its server.
func openNode(ctx context.Context, cfg node.Config, socket string) (*node.Node, *rpc.Server, error) {
	var server *rpc.Server
	ready := make(chan struct{}) // the node starts to call its peers before the server exists
	defer close(ready)

	cfg.Probe = func(ctx context.Context, m cluster.Member) (cluster.Progress, error) {
		<-ready
		progress, err := server.Probe(ctx, m)
		return progress, convertGoodbye(err)
	}
	cfg.Move = func(ctx context.Context, to cluster.Member, req cluster.AdmitRequest) error {
		<-ready
		return convertGoodbye(server.AskMove(ctx, to, req))
	}
	cfg.DigestAt = func(ctx context.Context, m cluster.Member, index uint64, own string) (string, error) {
		<-ready
		return server.DigestAt(ctx, m, index, own)
	}
	cfg.FetchState = func(ctx context.Context, m cluster.Member, index uint64, take func(snapshot.Manifest, io.Reader) error) error {
		<-ready
		return server.FetchState(ctx, m, index, take)
	}

	n, err := node.Open(ctx, cfg)
	if err != nil {
		return nil, nil, err
	}
	server, err = rpc.NewServer(servedNode{n}, cfg.Log)
	if err == nil {
		err = server.Serve(socket)
	}
	return n, server, err
}

// convertGoodbye converts a peer's rejection to the error that package node expects.
func convertGoodbye(err error) error {
	var goodbye *rpc.Goodbye
	switch {
	case !errors.As(err, &goodbye) || goodbye.Err.Code != store.CodeDenied:
		return err
	case goodbye.Removed:
		return fmt.Errorf("%w: %w", node.ErrRemoved, goodbye.Err)
	}
	return fmt.Errorf("%w: %w", node.ErrRevoked, goodbye.Err)
}

// servedNode adapts a node to [rpc.Node].
type servedNode struct{ *node.Node }

func (s servedNode) Remove(ctx context.Context, r cluster.RemoveRequest, by access.Actor) (*cluster.Removal, error) {
	req := node.RemoveRequest{Name: r.Name, ID: r.RequestID, AgeUS: r.AgeUS, NoTime: r.NoTime, Again: r.Again}
	return s.Node.Remove(ctx, req, by)
}

func (s servedNode) Restore(ctx context.Context, archive io.Reader, r cluster.RestoreRequest, by access.Actor) (*cluster.Restored, error) {
	return s.Node.Restore(ctx, archive, node.RestoreRequest{ID: r.RequestID, AgeUS: r.AgeUS, NoTime: r.NoTime}, by)
}

func (s servedNode) Rekey(ctx context.Context, r cluster.RekeyRequest, by access.Actor) (*cluster.Rekeyed, error) {
	return s.Node.Rekey(ctx, r.Roll, by)
}

// socketJoiner joins a cluster through the socket of a member.
type socketJoiner struct{ server string }

func (socketJoiner) Ready() error { return nil }

func (j socketJoiner) Enrol(ctx context.Context, req cluster.EnrolRequest) (*cluster.Enrolment, error) {
	client := rpc.NewClient(rpc.Options{Servers: []string{j.server}})
	defer client.Close()
	return client.Enrol(ctx, req)
}

func (j socketJoiner) Admit(ctx context.Context, req cluster.AdmitRequest, _ pki.Credentials) error {
	client := rpc.NewClient(rpc.Options{Servers: []string{j.server}})
	defer client.Close()
	return client.Admit(ctx, req)
}
