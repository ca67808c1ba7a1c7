package store

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/test/support/growth"
)

func TestAddingElementsToAPatchTakesLinearTime(t *testing.T) {
	growth.WantLinear(t, 500, func(n int) func() {
		var set, add, remove []Element
		for i := range n {
			value := json.RawMessage(fmt.Sprint(i))
			set = append(set, Element{fmt.Sprint("settings.k", i%(n/2)), value}) // each key is set twice
			add = append(add, Element{"settings.list", value}, Element{"settings.list", value})
			if i > 1 {
				remove = append(remove, Element{"settings.list", value})
			}
		}
		return func() {
			patch, err := Amend([]byte(`{"settings":{"list":["old",2,2]}}`), nil, set, add, remove)
			var got struct{ Settings map[string]json.RawMessage }
			require.NoError(t, err)
			require.NoError(t, json.Unmarshal(patch, &got), "patch %.100s", patch)
			if list := string(got.Settings["list"]); list != `["old",2,0,1]` {
				t.Errorf("the list is %.100s", list)
			}
			if len(got.Settings) != n/2+1 || string(got.Settings["k40"]) != fmt.Sprint(n/2+40) {
				t.Errorf("%d settings, k40 is %s", len(got.Settings), got.Settings["k40"])
			}
		}
	})
}

func TestPasswordDetectionInURLsTakesLinearTime(t *testing.T) {
	for _, url := range []string{"a://b ", "a://b", "a://b?c=d&", "a://?"} {
		growth.WantLinear(t, 500, func(n int) func() {
			text := strings.Repeat(url, n)
			return func() {
				if hasPassword(text) || !hasPassword(text+"a://b?token=x") {
					t.Errorf("wrong result for %d times %q", n, url)
				}
			}
		})
	}
}

func TestPasswordsAreDetectedInNestedURLs(t *testing.T) {
	for text, want := range map[string]bool{
		"https://a.example/?next=https://b.example/?token=x": true,
		"https://a.example/?next=https://u:p@b.example/":     true,
		"https://a.example/?a=b&api_key=x":                   true,
		`postgres://"app:x@db"`:                              true,
		"https://a.example/?token=&a=b":                      false,
		"https://a.example/?a=b?token=x":                     false,
		"https://a.example/&token=x":                         false,
		"https://a.example/ ?token=x":                        false,
	} {
		if got := hasPassword(text); got != want {
			t.Errorf("hasPassword(%q) = %v, want %v", text, got, want)
		}
	}
}

func TestSuggestDoesNotAllocate(t *testing.T) {
	long := strings.Repeat("a", 80)
	words := []string{long + "bcd", long + "xz", long + "xy"}
	allocs := testing.AllocsPerRun(10, func() {
		if got := Suggest(words[2], words); got != words[2] {
			t.Errorf("got %q", got)
		}
	})
	if allocs > 0 {
		t.Errorf("%v allocations", allocs)
	}
}
