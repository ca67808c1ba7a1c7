package reader

import "sync"

// Loaded holds a value that is derived from the published files. See [Load].
type Loaded[T any] struct {
	load  func(*View) (T, error)
	cache *Cache

	mu    sync.Mutex
	value T
	of    Marker // files from which value was computed; zero before the first load
}

// version identifies the content of the published documents.
type version struct {
	inode, changes uint64
	digest         string // used only if the node does not write data.changes
}

func (m Marker) version() version {
	if m.changes > 0 {
		return version{m.inode, m.changes, ""}
	}
	return version{m.inode, 0, m.Digest}
}

// Load returns a value that stays up to date with the published files. [Loaded.Get] calls load the
// first time, and again after each change. Use Load for data that is derived from many documents.
// For individual documents, [Cache] is faster after a change.
func Load[T any](files *Reader, load func(*View) (T, error)) *Loaded[T] {
	return &Loaded[T]{load: load, cache: NewCache(files)}
}

// Get returns the current value. All callers share it and must not modify it.
func (l *Loaded[T]) Get() (T, error) {
	var none T
	at, _, err := l.cache.catchUp(Ref{})
	if err != nil {
		return none, err
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	now := at.toMarker()
	sameDocuments := l.of.Settled && l.of.version() == now.version()
	// On a full disk, an update of the files can stay unfinished for minutes. Reuse the value while
	// the marker is unchanged, so that it is loaded only once each time the node retries the update.
	if l.of == now || sameDocuments {
		return l.value, nil
	}
	var value T
	m, err := l.cache.files.View(func(v *View) (err error) {
		value, err = l.load(v)
		return err
	})
	if err != nil {
		return none, err
	}
	l.value, l.of = value, m
	return value, nil
}
