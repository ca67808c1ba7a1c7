// Package httperror writes HTTP errors in a form that gRPC clients understand too.
package httperror

import (
	"net/http"
	"strings"
)

const grpcType = "application/grpc"

// Write is like [http.Error], but sends a gRPC client a status code instead of a body, which it might report as
// INTERNAL. The text must be printable ASCII without percent signs.
//
// gRPC servers send their errors with the HTTP status 200. Write does not, because a proxy would take that response
// to a subrequest for an approval.
func Write(w http.ResponseWriter, r *http.Request, text string, status int) {
	if !IsGRPC(r.Header) {
		http.Error(w, text, status)
		return
	}
	h := w.Header()
	h.Set("Content-Type", grpcType)
	SetGRPCStatus(h, text, status)
	w.WriteHeader(status)
}

// SetGRPCStatus sets the gRPC equivalent of an HTTP error in a header or trailer.
func SetGRPCStatus(h http.Header, text string, status int) {
	h.Set("Grpc-Status", grpcCode(status))
	h.Set("Grpc-Message", text)
}

// IsGRPC reports whether h is the header of a gRPC request or response.
func IsGRPC(h http.Header) bool {
	mediaType, _, _ := strings.Cut(h.Get("Content-Type"), ";")
	return mediaType == grpcType || strings.HasPrefix(mediaType, grpcType+"+")
}

func grpcCode(status int) string {
	switch status {
	case http.StatusUnauthorized:
		return "16" // UNAUTHENTICATED
	case http.StatusForbidden:
		return "7" // PERMISSION_DENIED
	}
	return "14" // UNAVAILABLE
}
