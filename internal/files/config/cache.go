package config

import (
	"context"
	"encoding/json"
	"maps"

	"github.com/cpctl/cpctl/internal/files/savefile"
)

// cacheSuffix is appended to the config file's path to name the cache. The cache is a separate file
// because versions before 0.4.0 reject unknown fields in the config file, and because routine
// commands should not rewrite a file that users edit or make read-only.
const cacheSuffix = ".cache"

// Cached is what cpctl remembers about a context in addition to its settings. A context works
// without it.
type Cached struct {
	// Members are the addresses that the cluster last reported, except for the context's servers.
	Members []string `json:"members,omitempty"`

	// TokenFile is the file from which a login with a trust read its JWT, or "-" for stdin.
	TokenFile string `json:"token_file,omitempty"`
}

// cacheFile is the JSON form of the cache.
type cacheFile struct {
	FormatVersion string            `json:"format_version"`
	Contexts      map[string]Cached `json:"contexts"`
}

// ReadCached returns the cache entry of a context in the config file at path. A cache that is
// missing or unusable counts as empty.
func ReadCached(path, name string) Cached {
	path, err := resolveLink(path)
	if err != nil {
		return Cached{}
	}
	return readCache(path)[name]
}

// UpdateCached calls change with the cache entry of a context, and saves the result. It also drops
// the entries of contexts that no longer exist. It never writes the config file itself.
func UpdateCached(ctx context.Context, path, name string, change func(*Cached)) error {
	return withLock(ctx, path, func(path string) error {
		f, err := Read(path)
		if err != nil {
			return err
		}

		all := readCache(path)
		entry := all[name]
		change(&entry)
		all[name] = entry
		maps.DeleteFunc(all, func(name string, c Cached) bool {
			empty := len(c.Members) == 0 && c.TokenFile == ""
			return empty || f.Find(name) == nil
		})
		if len(all) == 0 {
			return removeIfExists(path + cacheSuffix)
		}

		b, err := json.MarshalIndent(cacheFile{FormatVersion, all}, "", "  ")
		if err != nil {
			return err
		}
		return savefile.Save(path+cacheSuffix, append(b, '\n'))
	})
}

// readCache returns the cache entries by context name. The result is never nil.
func readCache(path string) map[string]Cached {
	var f cacheFile
	b, err := readPrivate(path + cacheSuffix)
	if err != nil || json.Unmarshal(b, &f) != nil || f.Contexts == nil {
		return map[string]Cached{}
	}
	return f.Contexts
}
