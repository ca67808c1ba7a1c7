package reader_test

import (
	"testing"

	"github.com/cpctl/cpctl/pkg/reader"
)

func TestIsAppScheme(t *testing.T) {
	for scheme, want := range map[string]bool{
		"com.example.app":  true,
		"helpdesk":         true, // "help" is not a prefix
		"ms-appx-web":      true,
		"":                 false,
		"https":            false,
		"JavaScript":       false,
		"help":             false,
		"ms-msdt":          false,
		"x-apple.settings": false,
	} {
		if got := reader.IsAppScheme(scheme); got != want {
			t.Errorf("IsAppScheme(%q) = %t, want %t", scheme, got, want)
		}
	}
}
