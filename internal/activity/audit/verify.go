package audit

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"time"
)

// Report is the result of Verify.
type Report struct {
	Files     int       `json:"files"`
	Lines     uint64    `json:"lines"`
	First     uint64    `json:"first"` // number of the first audit record
	Last      uint64    `json:"last"`
	From      time.Time `json:"from,omitzero"`
	To        time.Time `json:"to,omitzero"`
	Hash      string    `json:"hash"`      // hash of the last audit record, which covers all earlier records
	Recovered int       `json:"recovered"` // number of audit.recovered records
	Lost      int       `json:"lost"`      // number of audit.lost records
	Reopened  int       `json:"reopened"`  // number of audit.reopened records
	Torn      int64     `json:"torn"`      // length of an incomplete last line, which the next start truncates
	Fault     *Fault    `json:"fault"`     // the first problem, or null if the log is valid
}

// Fault describes where and why the hash chain is broken.
type Fault struct {
	File    string `json:"file"`
	Line    int    `json:"line"` // 1-based line number in File
	Problem string `json:"problem"`
}

// Verify checks the hash chain from the oldest remaining audit record to the newest. It detects
// records that were modified, removed, inserted or reordered.
//
// It cannot detect that the newest audit records or the oldest files were deleted, or that an
// attacker with write access recomputed the whole chain. To detect that, compare the hashes with a
// copy of the log that is stored elsewhere. Verify ignores the copy.json of a copied log;
// [Log.VerifyCopy] checks that too.
func Verify(dir string) (*Report, error) {
	old, err := listOld(dir)
	if err != nil {
		return nil, err
	}

	parts, err := openFiles(dir, old, &logFile{newest: true})
	if errors.Is(err, fs.ErrNotExist) && len(parts) == len(old) && len(old) > 0 { // a crash during a rotation
		err = nil
	}
	for _, p := range parts {
		if err == nil {
			p.size, err = p.f.Seek(0, io.SeekEnd)
		}
	}
	return verifyFiles(parts, err)
}

// openFiles opens the rotated files and then the current file. On error it also returns the files
// opened so far.
func openFiles(dir string, old []oldFile, newest *logFile) (parts []*logFile, err error) {
	for _, f := range old {
		p, err := openPart(dir, oldName(f.firstSeq), &logFile{firstSeq: f.firstSeq, size: f.size})
		if err != nil {
			return parts, err
		}
		parts = append(parts, p)
	}

	p, err := openPart(dir, current, newest)
	if err != nil {
		return parts, err
	}
	return append(parts, p), nil
}

// verifyFiles verifies the files in order and closes them. The parameter err is the error from
// opening the files. If it is not nil, verifyFiles only closes the files and returns err.
func verifyFiles(parts []*logFile, err error) (*Report, error) {
	defer func() {
		for _, p := range parts {
			p.f.Close()
		}
	}()
	if err != nil {
		return nil, err
	}

	r := new(Report)
	for _, p := range parts {
		r.Files++
		if err := r.addFile(p); err != nil || r.Fault != nil {
			return r, err
		}
	}
	return r, nil
}

// addFile verifies the next file and updates the report.
func (r *Report) addFile(p *logFile) error {
	in := bufio.NewReaderSize(io.NewSectionReader(p.f, 0, p.size), maxLine)
	name := filepath.Base(p.f.Name())
	for n := 1; ; n++ {
		fault := func(format string, args ...any) error {
			r.Fault = &Fault{File: name, Line: n, Problem: fmt.Sprintf(format, args...)}
			return nil
		}
		b, err := in.ReadSlice('\n')
		switch {
		case errors.Is(err, bufio.ErrBufferFull):
			return fault("%v", errNotALine)
		case errors.Is(err, io.EOF) && len(b) == 0:
			if n == 1 && !p.newest {
				return fault("the file is empty")
			}
			return nil
		case errors.Is(err, io.EOF) && p.newest:
			r.Torn = int64(len(b))
			return nil
		case errors.Is(err, io.EOF):
			return fault("the audit record is incomplete")
		case err != nil:
			return err
		}

		line, err := readLine(b[:len(b)-1])
		switch {
		case err != nil:
			return fault("%v", err)
		case n == 1 && p.firstSeq != 0 && line.Seq != p.firstSeq:
			return fault("the file should begin with audit record %d but begins with record %d", p.firstSeq, line.Seq)
		case r.Lines == 0 && line.Seq == 1 && line.Prev != "":
			return fault("the first audit record must not contain the hash of a previous record")
		case r.Lines > 0 && line.Seq > r.Last+1 && line.Type == TypeReopened:
			return fault("audit records %d to %d are missing: %s", r.Last+1, line.Seq-1, line.Message)
		case r.Lines > 0 && line.Seq != r.Last+1:
			return fault("expected sequence number %d, found %d", r.Last+1, line.Seq)
		case r.Lines > 0 && line.Prev != r.Hash:
			return fault("the hash chain is broken: audit record %d does not contain the hash of record %d, so one of the two records was replaced", line.Seq, r.Last)
		}

		r.Lines++
		if r.Lines == 1 {
			r.First, r.From = line.Seq, line.Time
		}
		r.Last = line.Seq
		r.To = line.Time
		r.Hash = line.Hash
		switch line.Type {
		case TypeRecovered:
			r.Recovered++
		case TypeLost:
			r.Lost++
		case TypeReopened:
			r.Reopened++
		}
	}
}
