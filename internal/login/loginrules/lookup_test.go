package loginrules

import (
	"io/fs"
	"testing"

	"github.com/cpctl/cpctl/pkg/reader"
)

// lookupResult is a [Documents] in which every lookup has the same error.
type lookupResult struct{ err error }

func (r lookupResult) Client(_, _ string) (*reader.Client, error) { return new(reader.Client), r.err }

func (r lookupResult) Scope(_, _ string) (*reader.Scope, error) {
	return &reader.Scope{DependsOn: []string{"read"}}, r.err
}

func TestDependencies(t *testing.T) {
	for _, tt := range []struct {
		name         string
		lookup       error
		want, reason string
	}{
		{"existing scope", nil, "read", ""},
		{"deleted scope", reader.ErrNotFound, "", ""},
		{"unreadable scope", fs.ErrPermission, "", "permission denied"},
	} {
		var err error
		wantList(t, tt.name, Dependencies(lookupResult{tt.lookup}, new(reader.Tenant), &err)("write"), tt.want)
		wantError(t, tt.name, err, tt.reason)
	}
}

func TestCheckSubject(t *testing.T) {
	for _, tt := range []struct {
		name, subject string
		prefix        *string
		lookup, want  error
	}{
		{"unused subject", "ana", new(""), reader.ErrNotFound, nil},
		{"ID of a client", "ana", new(""), nil, ErrSubjectTaken},
		{"ID of the caller's metadata document", "app", new(""), reader.ErrNotFound, ErrSubjectTaken},
		{"unreadable client", "ana", new(""), fs.ErrPermission, fs.ErrPermission},
		{"default prefix", "corp|ana", nil, fs.ErrPermission, nil},
	} {
		tenant := &reader.Tenant{Login: &reader.Login{SubjectPrefix: tt.prefix}}
		if err := CheckSubject(lookupResult{tt.lookup}, tenant, &reader.Client{ClientID: "app"}, tt.subject); err != tt.want {
			t.Errorf("CheckSubject(%s) = %v, want %v", tt.name, err, tt.want)
		}
	}
}
