// Package mirror tests "cpctl mirror" with real processes. Each file covers one topic.
package mirror
