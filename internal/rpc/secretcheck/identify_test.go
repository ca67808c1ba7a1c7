package secretcheck

import (
	"errors"
	"fmt"
	"testing"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

func TestReusedPageTokenDoesNotBypassTheGuessLimit(t *testing.T) {
	c := New()
	begun := cluster.IdentifyRequest{Tenant: "acme", Secret: "the first guess"}
	begun.Continue = c.continuation(begun, firstSlowPage)
	identify := func(r cluster.IdentifyRequest) error {
		_, err := c.Identify(t.Context(), Search{IdentifyRequest: r, Image: store.NewImage()})
		return err
	}

	var err error
	for i := 0; i < 1000 && err == nil; i++ {
		err = identify(cluster.IdentifyRequest{Tenant: "acme", Secret: fmt.Sprint("guess ", i), Continue: begun.Continue})
	}
	if !errors.Is(err, store.ErrUnavailable) {
		t.Errorf("1000 guesses with the continuation of another search: got %v, want a rate limit", err)
	}
	if err := identify(begun); err != nil {
		t.Errorf("the next page of the first search: %v", err)
	}
}
