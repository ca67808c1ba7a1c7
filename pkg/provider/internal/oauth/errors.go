// Package oauth has the names and error codes that the OAuth and OpenID Connect specifications define.
// It contains no policy.
package oauth

import (
	"errors"
	"fmt"
)

// Code is an OAuth error code. As an error, it matches every [Error] with that code.
type Code string

// Error codes from RFC 6749, RFC 8628, RFC 8707 and OpenID Connect Core.
const (
	AccessDenied         Code = "access_denied"
	AuthorizationPending Code = "authorization_pending"
	ExpiredToken         Code = "expired_token"
	InvalidClient        Code = "invalid_client"
	InvalidGrant         Code = "invalid_grant"
	InvalidRequest       Code = "invalid_request"
	InvalidScope         Code = "invalid_scope"
	InvalidTarget        Code = "invalid_target"
	LoginRequired        Code = "login_required"
	RequestNotSupported  Code = "request_not_supported"
	ServerError          Code = "server_error"
	SlowDown             Code = "slow_down"
	UnauthorizedClient   Code = "unauthorized_client"
	UnsupportedGrantType Code = "unsupported_grant_type"
)

// descriptions explains the codes that have only one meaning.
var descriptions = map[Code]string{
	AccessDenied:         "the request was denied",
	AuthorizationPending: "the user has not decided yet; poll again after the interval",
	InvalidTarget:        "the client may not request this resource",
	SlowDown:             "add 5 seconds to the interval between polls",
}

func (c Code) Error() string { return string(c) }

// Describe returns an error with a description for the caller.
func (c Code) Describe(format string, args ...any) *Error {
	return &Error{Code: c, Description: fmt.Sprintf(format, args...)}
}

// Error is an OAuth error response (RFC 6749 section 5.2).
type Error struct {
	Code        Code   `json:"error"`
	Description string `json:"error_description,omitempty"`

	// Reason is for the operator, and is never sent.
	Reason error `json:"-"`
}

func (e *Error) Error() string {
	message := string(e.Code)
	if e.Description != "" {
		message += ": " + e.Description
	}
	if e.Reason != nil {
		message += ": " + e.Reason.Error()
	}
	return message
}

func (e *Error) Unwrap() error { return e.Reason }

// Is matches the error's code, and an error with the same code and description.
func (e *Error) Is(target error) bool {
	if target == e.Code {
		return true
	}
	t, ok := target.(*Error)
	if !ok || t.Code != e.Code {
		return false
	}
	return t.Description == "" || t.Description == e.Description
}

// From returns a copy of the OAuth error in err. Any other error becomes the reason of a server_error.
func From(err error) *Error {
	if e, ok := errors.AsType[*Error](err); ok {
		copied := *e
		return &copied
	}
	if code, ok := errors.AsType[Code](err); ok {
		return &Error{Code: code, Description: descriptions[code]}
	}
	return &Error{Code: ServerError, Reason: err}
}
