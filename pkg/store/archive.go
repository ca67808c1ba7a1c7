package store

// LoadDoc is like [Tx.Load] for a published document that [NewDoc] has already decoded. This lets
// several goroutines decode documents while a single goroutine loads them.
func (t *Tx) LoadDoc(d *Doc) { t.put(d) }
