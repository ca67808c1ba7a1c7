//go:build integration

package faults

import (
	"context"
	"errors"

	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/support/load"
)

// restore restores the archive that the last check saved, while the writers continue.
func (tr *trial) restore() {
	archive := tr.archive
	w := tr.BeginRestore("the restorer", archive)
	tr.Beside(func(ctx context.Context) {
		conn := tr.conn(tr.count)
		defer conn.Close()
		for ctx.Err() == nil {
			within, cancel := context.WithTimeout(ctx, 2*live.Patience)
			_, err := tr.Send(within, load.Restorer{Client: conn, Archive: archive}, w)
			cancel()
			if errors.Is(err, store.ErrConflict) || errors.Is(err, store.ErrUnavailable) {
				continue // another restore is running, or there was no leader
			}
			if err != nil && ctx.Err() == nil {
				tr.t.Errorf("restore: %v", err)
			}
			return
		}
	})
}
