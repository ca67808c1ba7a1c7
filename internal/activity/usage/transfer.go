package usage

import (
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

// Transfer merges a table that arrives in several parts. It holds back the coverage until the last
// part has arrived, because a client whose use is still missing would otherwise look unused.
type Transfer struct {
	To     *Table
	Cursor cluster.UsageCursor // where to request the next page, also after a request has failed

	coverage []cluster.Use
}

// AddPage merges a page from another member, and advances the cursor.
func (t *Transfer) AddPage(img *store.Image, page *cluster.UsageAnswer, now store.Time) {
	t.add(img, page.Uses, now)
	t.Cursor = page.Cursor
	if !page.More {
		t.finish(img, now)
	}
}

// add merges the uses of clients in one part.
func (t *Transfer) add(img *store.Image, part []cluster.Use, now store.Time) {
	var uses []cluster.Use
	for _, u := range part {
		if u.ClientID == "" {
			t.coverage = append(t.coverage, u)
		} else {
			uses = append(uses, u)
		}
	}
	t.To.Merge(img, uses, now)
}

// finish merges the coverage after the last part.
func (t *Transfer) finish(img *store.Image, now store.Time) {
	t.To.Merge(img, t.coverage, now)
	t.coverage = nil
}
