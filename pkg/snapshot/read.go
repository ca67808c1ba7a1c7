package snapshot

import (
	"bufio"
	"bytes"
	"compress/flate"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"

	"github.com/cpctl/cpctl/pkg/store"
	"github.com/klauspost/compress/gzip"
)

// Contents is a verified archive.
type Contents struct {
	Manifest Manifest
	Image    *store.Image // the state
	Members  int          // number of members, with head and sums
	Size     int64        // of the archive, in bytes
	SHA256   string       // of the archive's bytes, in hex
	Proof    Proof        // of its origin, which Read does not check; see [Check]
}

// Read reads an archive up to the end of r and verifies it completely. It returns
// either the whole state or an error:
//
//   - *store.Error of CodeIntegrity, one line that names the member, if the archive is
//     damaged, truncated, malicious, no snapshot, or exceeds a limit;
//   - *store.Error of CodeNewer for an undamaged archive of a newer major format
//     version, of a level above lim.MaxLevel, or with documents of a newer format;
//   - the error of r, wrapped, if r fails.
//
// Memory is limited by the size of the state, not by the sizes in headers or compressed
// streams.
func Read(r io.Reader, lim Limits) (*Contents, error) {
	_, c, err := read(r, lim)
	return c, err
}

// read is Read that also returns the head of a damaged archive, if it could be
// read.
func read(from io.Reader, lim Limits) (*Manifest, *Contents, error) {
	whole := sha256.New()
	src := &archiveSource{r: from, sum: whole}
	rd := &reader{lim: lim.withDefaults(), tx: store.NewImage().Begin(), hash: sha256.New(), lowerNames: map[string]string{}}
	if shared, ok := from.(interface{ Get(path string) *store.Doc }); ok { // only package raftsnap has one
		rd.shared = shared.Get
	}
	rd.docs.check = (*pendingDoc).check
	rd.docs.load = rd.loadDoc
	rd.records.check = (*pendingRecord).check
	rd.records.load = rd.loadRecord

	img, err := rd.readArchive(src)
	rd.docs.workers.Wait() // after an error, checks may still be running
	rd.records.workers.Wait()
	if err != nil {
		return rd.partial, nil, rd.describeError(err, src)
	}
	return rd.partial, &Contents{
		Manifest: rd.head, Image: img, Members: len(rd.sums) + 1,
		Size: src.n, SHA256: hex.EncodeToString(whole.Sum(nil)), Proof: rd.proof(),
	}, nil
}

// reader reads an archive into a state.
type reader struct {
	lim          Limits
	tar          *tarReader
	tx           *store.Tx
	head         Manifest
	headSum      [sha256.Size]byte            // of the head with a zero HMAC, if it has one
	partial      *Manifest                    // the head if it could be read, also when the archive is damaged
	newer        error                        // set if a newer build wrote the archive; then only the sums are checked
	shared       func(path string) *store.Doc // documents in memory, which take the place of equal ones; nil: none
	unlike       error                        // the first document that breaks the rules for requests
	section      section
	name         string // of the current member
	sums         []memberSum
	lowerNames   map[string]string // lower-case name -> name, below system/
	docs         parallelLoader[*pendingDoc]
	records      parallelLoader[*pendingRecord]
	nextSequence uint64       // minimum sequence of the next record
	hash         hash.Hash    // of the current member
	buf          bytes.Buffer // content of the current member, unless it is streamed
}

type memberSum struct {
	name string
	sum  [sha256.Size]byte
}

// gzipHeader is the beginning of every archive: deflate, no name, no time, level 1,
// unknown system (RFC 1952 section 2.3).
var gzipHeader = []byte{0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 4, 255}

// errNotSnapshot is the error for a file that is not an archive of this format.
var errNotSnapshot = damaged("this is not a cpctl snapshot")

// readArchive reads the whole archive.
func (rd *reader) readArchive(src *archiveSource) (*store.Image, error) {
	packed := bufio.NewReaderSize(src, 32<<10)
	switch head, err := packed.Peek(len(gzipHeader)); {
	case err != nil && !bytes.HasPrefix(gzipHeader, head):
		return nil, errNotSnapshot
	case err != nil && len(head) == 0 && err == io.EOF:
		return nil, damaged("the file is empty; this is not a cpctl snapshot")
	case err != nil:
		return nil, earlyEOF(err)
	case !bytes.Equal(head[:3], gzipHeader[:3]):
		return nil, errNotSnapshot
	case !bytes.Equal(head, gzipHeader):
		return nil, damaged("the gzip header is not as cpctl writes it")
	}

	gz, err := gzip.NewReader(packed)
	if err != nil {
		return nil, err
	}

	gz.Multistream(false)
	rd.tar = &tarReader{r: &unpackedReader{r: gz, src: src, lim: rd.lim}}
	for {
		name, size, err := rd.tar.next()
		if err == io.EOF {
			break
		}
		if err != nil {
			return nil, err
		}
		if err := rd.member(name, size); err != nil {
			return nil, err
		}
	}

	if _, err := packed.ReadByte(); err != io.EOF {
		if err == nil {
			err = damaged("bytes follow the end of the archive")
		}
		return nil, err
	}
	if rd.section != sumsMember {
		return nil, damaged("%s is missing", sumsName)
	}
	if rd.newer != nil {
		return nil, rd.newer
	}
	return rd.checkState()
}

// member checks the position of one member, reads its content and keeps its sum.
func (rd *reader) member(name string, size int64) error {
	first := rd.name == ""
	rd.name = name
	if first && name != headName {
		return damaged("the first member is %q, not %s; this is not a cpctl snapshot", name, headName)
	}
	if rd.section == sumsMember {
		return damaged("member %q follows %s", name, sumsName)
	}
	if size > rd.lim.Member {
		return damaged("member %q has %d bytes, at most %d are allowed", name, size, rd.lim.Member)
	}
	if len(rd.sums)+1 > rd.lim.Members {
		return damaged("the archive has more than %d members", rd.lim.Members)
	}
	if name == sumsName {
		return rd.checkSums()
	}

	rd.hash.Reset()
	body := io.TeeReader(rd.tar, rd.hash)
	if err := rd.readMember(name, size, body); err != nil {
		return err
	}
	if _, err := io.Copy(io.Discard, body); err != nil {
		return err
	}

	sum := memberSum{name: name}
	rd.hash.Sum(sum.sum[:0])
	rd.sums = append(rd.sums, sum)
	return nil
}

// readMember reads a member if this build knows the archive's version. In a newer
// archive it checks only the name.
func (rd *reader) readMember(name string, size int64, body io.Reader) error {
	if rd.newer != nil {
		if !localName(name) {
			return unknownMember(name)
		}
		return nil
	}

	s, most, err := sectionOf(name)
	if err != nil {
		return err
	}
	if last := len(rd.sums) - 1; last >= 0 && (s < rd.section || s == rd.section && name <= rd.sums[last].name) {
		if name == rd.sums[last].name {
			return damaged("member %q is there twice", name)
		}
		return damaged("member %q is out of order or there twice", name)
	}
	if err := rd.checkMissing(s); err != nil {
		return err
	}

	rd.section = s
	if size > most {
		return damaged("member %q has %d bytes, at most %d are allowed", name, size, most)
	}

	err = rd.readContent(s, name, body)
	if err != nil && rd.tar.err == nil && errors.Is(err, store.ErrNewer) {
		rd.newer = store.Errorf(store.CodeNewer, "%s", oneLine(err.Error())).WithHint("%s", newerHint)
		return nil
	}
	if err != nil && rd.tar.err == nil && !errors.Is(err, store.ErrIntegrity) {
		return damaged("member %q: %v", name, err)
	}
	return err
}

// checkMissing returns an error if a required member is missing before the section.
func (rd *reader) checkMissing(to section) error {
	if to > countersMember && rd.section < countersMember {
		return damaged("%s is missing", countersName)
	}
	if to > requestsMember && rd.section < requestsMember {
		return damaged("%s is missing", requestsName)
	}
	return nil
}

const newerHint = "use the release of cpctl that wrote it, or a later one"

// checkSums compares the sums, line by line, with those of the members.
func (rd *reader) checkSums() error {
	if rd.newer == nil {
		if err := rd.checkMissing(sumsMember); err != nil {
			return err
		}
	}
	rd.section = sumsMember
	var want, got []byte
	for _, m := range rd.sums {
		want = appendSum(want[:0], m.sum[:], m.name)
		got = append(got[:0], want...)
		if _, err := io.ReadFull(rd.tar, got); err != nil {
			if rd.tar.err == nil {
				return damaged("%s has no sum of member %q", sumsName, m.name)
			}
			return err
		}
		if !bytes.Equal(got, want) {
			return damaged("member %q does not match its line in %s", m.name, sumsName)
		}
	}

	switch n, err := io.Copy(io.Discard, rd.tar); {
	case err != nil:
		return err
	case n > 0:
		return damaged("%s has sums of members that are missing", sumsName)
	}

	return nil
}

// describeError returns the error for the caller: a refusal and a failed read as they
// are, and everything else as damage.
func (rd *reader) describeError(err error, src *archiveSource) error {
	where := "before the first member"
	if rd.name != "" {
		where = fmt.Sprintf("at member %q", oneLine(rd.name))
	}
	var refusal *store.Error
	var corrupt flate.CorruptInputError
	switch {
	case src.err != nil:
		return fmt.Errorf("read snapshot: %w", src.err)
	case errors.As(err, &refusal):
		return refusal
	case errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, io.EOF):
		return damaged("the archive is truncated %s", where)
	case errors.Is(err, gzip.ErrChecksum):
		return damaged("the archive is damaged: its gzip checksum is wrong")
	case errors.As(err, &corrupt):
		return damaged("the archive is damaged %s: its compressed data is corrupt", where)
	}

	return damaged("the archive is damaged %s: %v", where, err)
}
