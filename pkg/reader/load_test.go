package reader_test

import (
	"errors"
	"testing"

	"github.com/cpctl/cpctl/pkg/reader"
)

func TestLoadDoesNotKeepAFailedResult(t *testing.T) {
	w := newWorld(t)
	w.start("")
	var want error
	loaded := reader.Load(w.reader(), func(*reader.View) (int, error) { return 1, want })
	want = errors.New("cannot load")
	if _, err := loaded.Get(); err != want {
		t.Errorf("Get = %v, want %v", err, want)
	}
	want = nil
	if got, err := loaded.Get(); got != 1 || err != nil {
		t.Errorf("second Get = %d, %v; want 1, nil", got, err)
	}
}

func TestLoadFailsWhenTheFilesAreWithdrawn(t *testing.T) {
	w := newWorld(t)
	w.start("")
	w.stop()
	w.mark(map[string]string{"state": `"withdrawn"`})
	if _, err := reader.Load(w.reader(), (*reader.View).Tenants).Get(); !errors.Is(err, reader.ErrWithdrawn) {
		t.Errorf("Get = %v, want ErrWithdrawn", err)
	}
}
