package load

import "time"

// Pause stops the reader and closes its files, before a power loss of its node.
func (r *Reader) Pause() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.paused, r.last = true, time.Now()
	r.closeAll()
}

// durable is how long after publication a state must survive a power loss
// without help from peers. The product promises 100 ms.
const durable = time.Second

// Resume restarts the reader with a new boot ID. Until the node has reached a
// quorum, its files may be slightly older than before the power loss.
func (r *Reader) Resume(boot string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.boot, r.paused, r.counts, r.done = boot, false, false, 0
	if r.before == nil {
		r.before = r.memory
	}
	r.memory, r.least = newMemory(), 0
	for _, m := range r.since {
		if m.at.Add(durable).Before(r.last) {
			r.least = m.index
		}
	}
	r.since = nil
}

// Recovered checks that the files are at least as new as before the power loss.
// Call it when the node has caught up.
func (r *Reader) Recovered() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.before == nil {
		return
	}
	r.memory, r.before = r.before, nil
	if !r.ready() {
		r.Ledger.Findings.Add(Torn, "%s: the node has published everything, and its files do not count", r.Name)
		return
	}
	for _, path := range r.Paths {
		r.checkDoc(path)
	}
	for _, path := range r.Paths {
		if isKeyset(path) {
			r.verify(slugOf(path), 1)
		}
	}
}
