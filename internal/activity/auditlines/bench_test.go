package auditlines

import (
	"fmt"
	"testing"

	"github.com/cpctl/cpctl/internal/activity/history"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

func BenchmarkChanges(b *testing.B) {
	var documents []history.Document
	for i := range 100_000 {
		documents = append(documents, history.Document{Path: store.Ref{Kind: "client", Tenant: "initech", Name: fmt.Sprintf("client-%06d", i)}.Path()})
	}
	command := &mutation.Command{ID: "r-1", Op: "apply", Actor: "operator/ci", Mutations: []mutation.Mutation{{Kind: mutation.SysChange}}}
	for b.Loop() {
		Changes(&history.Effect{Command: command, Documents: documents})
	}
}
