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
	if !isGRPC(r) {
		http.Error(w, text, status)
		return
	}
	h := w.Header()
	h.Set("Content-Type", grpcType)
	h.Set("Grpc-Status", grpcCode(status))
	h.Set("Grpc-Message", text)
	w.WriteHeader(status)
}

func isGRPC(r *http.Request) bool {
	mediaType, _, _ := strings.Cut(r.Header.Get("Content-Type"), ";")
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
