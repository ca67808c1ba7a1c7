package snapshot

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"strings"

	"github.com/cpctl/cpctl/pkg/store"
)

// readContent reads the content of one member into the state. Its caller adds the name
// of the member to an error that is not an *store.Error of CodeIntegrity.
func (rd *reader) readContent(s section, name string, body io.Reader) error {
	if s != tenantDocs && s != keyDocs {
		if err := rd.docs.finish(); err != nil {
			return err
		}
	}
	switch s {
	case deletionsMember:
		return rd.readDeletions(body)
	case requestsMember:
		return rd.readRequests(body)
	}

	rd.buf.Reset() // grows with the received bytes, not to the size in the header
	if _, err := rd.buf.ReadFrom(body); err != nil {
		return err
	}

	b := rd.buf.Bytes()
	switch s {
	case headMember:
		return rd.readHead(b)
	case tenantDocs, keyDocs:
		return rd.addDoc(name, bytes.Clone(b))
	case systemDocs:
		return rd.readSystemDoc(name, b)
	case countersMember:
		var c store.Counters
		if err := decodeMember(b, &c); err != nil {
			return err
		}
		rd.tx.SetCounters(c)
		return nil
	case stagedDocs:
		return rd.readStagedDoc(strings.TrimPrefix(name, stagePrefix), b)
	}

	return fmt.Errorf("is in no section") // sectionOf returns no other
}

// readHead reads the head and checks its versions.
func (rd *reader) readHead(b []byte) error {
	m := new(Manifest)
	if err := json.Unmarshal(b, m); err != nil {
		var version struct {
			FormatVersion string `json:"format_version"`
			Kind          string `json:"kind"`
		}
		if json.Unmarshal(b, &version) != nil || version.Kind != kind || !rd.newerMajor(version.FormatVersion) {
			return err
		}
		return nil // a newer head may differ in all but these two
	}

	if m.Kind != kind {
		return damaged("manifest.json is of kind %q, not %q; this is not a cpctl snapshot", m.Kind, kind)
	}

	rd.head = *m
	rd.partial = m
	major, minor, err := parseVersion(m.FormatVersion)
	switch {
	case err != nil || major < formatMajor:
		return fmt.Errorf("format version %q is none of cpctl's", m.FormatVersion)
	case rd.newerMajor(m.FormatVersion):
		return nil
	case m.Level > rd.lim.MaxLevel:
		rd.newer = newerThan("level %d", m.Level, "reads up to level %d", rd.lim.MaxLevel)
		return nil
	}

	if err := checkClusterID(m.ClusterID); err != nil {
		return err
	}
	if m.SealKeyIDs == nil {
		return fmt.Errorf("has no seal_key_ids")
	}
	if err := rd.readHMAC(b); err != nil {
		return err
	}
	if minor > hmacFormatMinor {
		return nil // it may have fields that this build does not know
	}
	return decodeMember(b, m)
}

// newerMajor reports whether the archive has a newer major format version, and records
// that.
func (rd *reader) newerMajor(version string) bool {
	major, _, err := parseVersion(version)
	if err == nil && major > formatMajor {
		rd.newer = newerThan("format version %s", version, "reads %d", formatMajor)
	}
	return rd.newer != nil
}

// newerThan returns the error for an archive of a newer build.
func newerThan(has string, it any, reads string, ours any) error {
	return store.Errorf(store.CodeNewer, "the snapshot has "+has+"; this build "+reads, it, ours).WithHint("%s", newerHint)
}

// parseVersion parses "major.minor".
func parseVersion(s string) (major, minor int, err error) {
	_, err = fmt.Sscanf(s, "%d.%d", &major, &minor)
	if err != nil || s != fmt.Sprintf("%d.%d", major, minor) || major < 0 || minor < 0 {
		return 0, 0, fmt.Errorf("no version")
	}
	return major, minor, nil
}
