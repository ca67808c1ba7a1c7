package server

import (
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/internal/rpc/local"
	"github.com/cpctl/cpctl/pkg/store"
)

// A call between members that is missing from [Calls] still works on the leader, which runs the handler
// directly. Followers would report that the leader runs an earlier version.
func TestEveryDeclaredCallIsServed(t *testing.T) {
	callName := regexp.MustCompile(`"((?:Peer|Cluster)\.[A-Z]\w*)"`)
	declared := map[string]string{} // the file of each name
	err := filepath.WalkDir("..", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		source, err := os.ReadFile(path)
		for _, match := range callName.FindAllStringSubmatch(string(source), -1) {
			declared[match[1]] = path
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}

	for name, path := range declared {
		if Calls[name] == nil {
			t.Errorf("%s names the call %s, but calls.go does not serve it", path, name)
		}
	}
	// This direction shows that the search finds every declaration. Those of [leader] have only one name.
	for name := range Calls {
		forwardedAs := nodes + strings.TrimPrefix(name, operators)
		if declared[name] == "" && declared[forwardedAs] == "" {
			t.Errorf("found no declaration of %s; write its name as one string literal", name)
		}
	}
}

func (c *Method[A, R]) findService(s *Server) local.Service { return c.service(s) }

// unchangingState has the only method that [New] calls.
type unchangingState struct{ local.State }

func (unchangingState) WatchImages(func(*store.Image, []string, bool)) {}

func TestEveryCallHasItsService(t *testing.T) {
	s := New(local.Node{State: unchangingState{}}, slog.New(slog.DiscardHandler))
	for name, call := range Calls {
		switch call := call.(type) {
		case signal[struct{}], signal[uint64]:
			continue // the server itself handles these
		case interface{ findService(*Server) local.Service }:
			if service := call.findService(s); reflect.ValueOf(service).IsNil() {
				t.Errorf("%s needs a %T, but New leaves it nil", name, service)
			}
		default:
			t.Errorf("%s is a %T, want a signal or a method", name, call)
		}
	}
}
