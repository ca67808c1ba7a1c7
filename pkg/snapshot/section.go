package snapshot

import (
	"strings"

	"github.com/cpctl/cpctl/pkg/store"
)

// section identifies a part of an archive. Sections appear in the order of the constants below, and
// the tar entries within a section are sorted by name.
type section int

const (
	headEntry section = iota
	tenantDocs
	keyDocs
	systemDocs
	countersEntry
	stagedDocs
	deletionsEntry
	requestsEntry
	sumsEntry
)

const (
	headName      = "manifest.json"
	countersName  = "system/counters.json"
	stagePrefix   = "system/stage/"
	deletionsName = "system/stage-deletions.txt"
	requestsName  = "system/requests.jsonl"
	sumsName      = "SHA256SUMS"
)

// comesAfter reports whether a tar entry belongs after the one with the section prev and the name prevName.
func comesAfter(s section, name string, prev section, prevName string) bool {
	if s != prev {
		return s > prev
	}
	return name > prevName
}

// sectionOf returns the archive section that the named file belongs to, and the file's maximum size
// in bytes. It returns an error if name is not allowed in an archive.
func sectionOf(name string) (s section, limit int64, err error) {
	switch name {
	case headName:
		return headEntry, maxOwnEntry, nil
	case countersName:
		return countersEntry, maxOwnEntry, nil
	case deletionsName:
		return deletionsEntry, maxSize, nil
	case requestsName:
		return requestsEntry, maxSize, nil
	case sumsName:
		return sumsEntry, maxSize, nil
	}

	if path, ok := strings.CutPrefix(name, stagePrefix); ok {
		if _, err := store.ParsePath(path); err != nil {
			return 0, 0, unknownEntry(name)
		}
		return stagedDocs, maxDoc, nil
	}
	if systemPath(name) {
		return systemDocs, maxSystemDoc, nil
	}

	if _, err := store.ParsePath(name); err != nil {
		return 0, 0, unknownEntry(name)
	}
	if strings.HasPrefix(name, "keys/") {
		return keyDocs, maxDoc, nil
	}
	return tenantDocs, maxDoc, nil
}

// unknownEntry returns the error for a name that is not allowed in an archive.
func unknownEntry(name string) error {
	if !localName(name) {
		return damaged("file %q has an unsafe name", name)
	}
	return damaged("unexpected file %q in the archive", name)
}

// systemPath reports whether name is a well-formed path for a system document. This package does
// not know which system documents exist.
func systemPath(name string) bool {
	if !localName(name) || !strings.HasSuffix(name, ".json") {
		return false
	}
	rest, ok := strings.CutPrefix(name, store.SystemPrefix)
	return ok && !strings.HasPrefix(rest, "requests")
}

// localName reports whether name is a safe relative path on every operating system: each element
// is non-empty, contains only safe characters, and does not begin with a dot. An archive from a
// newer version may contain unknown names, but they must still have this form.
func localName(name string) bool {
	if len(name) > maxName {
		return false
	}

	for part := range strings.SplitSeq(name, "/") {
		if part == "" || part[0] == '.' {
			return false
		}
		for i := range len(part) {
			if c := part[i]; !plainByte(c) {
				return false
			}
		}
	}

	return true
}

// plainByte reports whether the character c is allowed in the name of a tar entry.
func plainByte(c byte) bool {
	alphanumeric := (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9')
	return alphanumeric || strings.IndexByte("._-~%", c) >= 0
}
