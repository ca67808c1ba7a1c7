package cli

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestReadLimitedChecksTheSizeFirst(t *testing.T) {
	for _, tt := range []struct {
		name       string
		size, most int64
		wantErr    error
		unread     int
	}{
		{"a file at the limit", 5, 5, nil, 0},
		{"a larger file", 5, 4, ErrTooLarge, 5},
		{"a larger pipe", -1, 3, ErrTooLarge, 1},
	} {
		r := strings.NewReader("12345")
		if _, err := readLimited(r, tt.size, tt.most); !errors.Is(err, tt.wantErr) || r.Len() != tt.unread {
			t.Errorf("%s: error %v with %d bytes unread, want %v and %d", tt.name, err, r.Len(), tt.wantErr, tt.unread)
		}
	}
}

func TestStreamEndWaitsForALateSignal(t *testing.T) {
	for _, tt := range []struct {
		name              string
		end, signal, done time.Duration
		want              error
	}{
		{"quick input", 0, time.Hour, 0, nil},
		{"slow input", time.Second, time.Hour, time.Second + maxSignalDelay, nil},
		{"a killed writer", time.Second, 1010 * time.Millisecond, 1010 * time.Millisecond, context.Canceled},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			defer time.AfterFunc(tt.signal, cancel).Stop()
			r, w := io.Pipe()
			time.AfterFunc(tt.end, func() { w.Close() })

			began := time.Now()
			_, err := io.ReadAll(&stream{ReadCloser: r, ctx: ctx})
			if took := time.Since(began); !errors.Is(err, tt.want) || took != tt.done {
				t.Errorf("%s: error %v after %s, want %v after %s", tt.name, err, took, tt.want, tt.done)
			}
		})
	}
}
