package loginrules

import (
	"errors"

	"github.com/cpctl/cpctl/pkg/reader"
)

// This file has the only functions of the package that read the published files.

// Documents is the part of a [reader.Cache] that the rules need.
type Documents interface {
	Client(tenant, id string) (*reader.Client, error)
	Scope(tenant, name string) (*reader.Scope, error)
}

// Dependencies returns a value for [Request.DependsOn]. If a scope cannot be read, that function sets
// *readErr, and the caller must discard the decision.
func Dependencies(files Documents, t *reader.Tenant, readErr *error) func(string) []string {
	return func(name string) []string {
		scope, err := files.Scope(t.Slug, name)
		if err == nil {
			return scope.DependsOn
		}
		if !errors.Is(err, reader.ErrNotFound) {
			*readErr = err
		}
		return nil
	}
}

// ErrSubjectTaken refuses a person whom an API could mistake for a service, whose subject is its client ID.
var ErrSubjectTaken = errors.New("the person's subject is also the ID of a client; rename that client, or change login.subject_prefix")

// CheckSubject returns [ErrSubjectTaken] if a person who uses the client c has the subject of a client.
func CheckSubject(files Documents, t *reader.Tenant, c *reader.Client, subject string) error {
	if t.Login.SubjectPrefix == nil { // no client ID contains "|"
		return nil
	}
	switch _, err := files.Client(t.Slug, subject); {
	case err == nil || subject == c.ClientID: // c may come from a metadata document
		return ErrSubjectTaken
	case !errors.Is(err, reader.ErrNotFound):
		return err
	}
	return nil
}
