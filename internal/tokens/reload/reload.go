// Package reload keeps the content of configuration files current, so that a server needs no restart.
package reload

import (
	"bytes"
	"crypto/tls"
	"fmt"
	"io"
	"log/slog"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/cpctl/cpctl/internal/base/limit"
	"github.com/cpctl/cpctl/internal/base/pemfile"
	"github.com/cpctl/cpctl/internal/base/text"
)

// interval is the minimum delay between two reads of a file.
const interval = time.Second

// MaxSize limits the size of a file, in bytes.
const MaxSize = 1 << 20

// Value holds a value that is parsed from files, and parses them again when their content changes. If
// they become invalid, as they may be halfway through an update, it keeps the previous value.
type Value[T any] struct {
	paths []string
	parse func(contents [][]byte) (T, error)

	mu       sync.Mutex
	value    T
	contents [][]byte // from which value was parsed
	checked  time.Time
	failures limit.Once
}

// New reads and parses the files.
func New[T any](parse func(contents [][]byte) (T, error), paths ...string) (*Value[T], error) {
	r := &Value[T]{paths: paths, parse: parse, checked: time.Now()}
	_, err := r.load()
	return r, err
}

// Get returns the current value.
func (r *Value[T]) Get() T {
	r.mu.Lock()
	defer r.mu.Unlock()
	if time.Since(r.checked) < interval {
		return r.value
	}
	r.checked = time.Now()
	switch changed, err := r.load(); {
	case err != nil && r.failures.Changed(err):
		slog.Error("cannot reload a file; its previous content stays in effect", "file", r.paths[0], "error", err)
	case changed:
		slog.Info("reloaded a file", "file", r.paths[0])
	}
	return r.value
}

func (r *Value[T]) load() (changed bool, err error) {
	contents := make([][]byte, len(r.paths))
	for i, path := range r.paths {
		if contents[i], err = ReadText(path); err != nil {
			return false, err
		}
		// A file that is saved in place is empty for a moment, and parse may accept an empty file.
		isReload := r.contents != nil
		if isReload && len(contents[i]) == 0 && justModified(path) {
			return false, nil
		}
	}
	if slices.EqualFunc(contents, r.contents, bytes.Equal) {
		return false, nil
	}
	value, err := r.parse(contents)
	if err != nil {
		return false, err
	}
	r.value, r.contents = value, contents
	return true, nil
}

// justModified reports whether a file was modified within the last interval.
func justModified(path string) bool {
	info, err := os.Stat(path)
	return err == nil && time.Since(info.ModTime()).Abs() < interval
}

// ReadText returns the content of a text file as UTF-8; see [text.Decode]. It rejects a file that exceeds [MaxSize].
func ReadText(path string) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	content, err := io.ReadAll(io.LimitReader(file, MaxSize+1))
	if err != nil {
		return nil, err
	}
	if len(content) > MaxSize {
		return nil, fmt.Errorf("%s is larger than %d MiB", path, MaxSize>>20)
	}
	if content, err = text.Decode(content); err != nil {
		return nil, fmt.Errorf("%s %w", path, err)
	}
	return content, nil
}

// Certificate reads a certificate chain and its private key from PEM files.
func Certificate(certFile, keyFile string) (*Value[*tls.Certificate], error) {
	return New(func(contents [][]byte) (*tls.Certificate, error) {
		chain, err := pemfile.Normalize(contents[0])
		if err != nil {
			return nil, fmt.Errorf("%s %w", certFile, err)
		}
		key, err := pemfile.Normalize(contents[1])
		if err != nil {
			return nil, fmt.Errorf("%s %w", keyFile, err)
		}
		certificate, err := tls.X509KeyPair(chain, key)
		return &certificate, err
	}, certFile, keyFile)
}

// TLSConfig returns a configuration that serves the current certificate, or nil if certificate is nil.
func TLSConfig(certificate *Value[*tls.Certificate]) *tls.Config {
	if certificate == nil {
		return nil
	}
	return &tls.Config{GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return certificate.Get(), nil }}
}
