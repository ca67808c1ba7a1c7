package node

import (
	"sync"

	"github.com/cpctl/cpctl/pkg/store"
)

// imageWatch passes the state machine's images to the function registered with [Node.WatchImages].
type imageWatch struct {
	mu      sync.Mutex
	latest  *store.Image // may not be visible yet; nil until the state first changes
	observe func(img *store.Image, changed []string, replaced bool)
}

func (w *imageWatch) notify(img *store.Image, changed []string, replaced bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.latest = img
	if w.observe != nil {
		w.observe(img, changed, replaced)
	}
}

// WatchImages calls observe with the current image, and then with each new image before it becomes
// visible. If replaced is true, the whole state was replaced. Otherwise the slice changed lists the
// published paths that differ from the previous image. observe must not block or retain the slice.
// WatchImages replaces any function that was registered earlier.
func (n *Node) WatchImages(observe func(img *store.Image, changed []string, replaced bool)) {
	w := &n.images
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.latest == nil {
		w.latest = n.Image()
	}
	w.observe = observe
	observe(w.latest, nil, true)
}
