package feed

import (
	"fmt"
	"log/slog"
	"math"
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/internal/rpc/mirrorwire"
	"github.com/cpctl/cpctl/test/support/faultdisk"
)

// restart returns the feed that a node would have if it started now.
func (w *world) restart(path string) *Feed {
	f := &Feed{Options: Options{Node: fakeNode{w}, Log: slog.New(slog.DiscardHandler)}, departed: departures{}}
	f.Keep(path, saveOn(disk.Real{}))
	return f
}

func (w *world) afterCrash(path string) []Mirror { return w.restart(path).Mirrors() }

func TestMirrorIsSavedBeforeItIsWelcomed(t *testing.T) {
	run(t, func(w *world) {
		path := filepath.Join(w.TempDir(), FileName)
		w.Cleanup(w.feed.Keep(path, saveOn(disk.Real{})))
		w.must(w.newMirror(w.token("acme")).dial())
		mirrors := w.afterCrash(path)
		w.wantEqual("mirrors", len(mirrors), 1)
		w.wantEqual("tenants and reason", []any{mirrors[0].Tenants, mirrors[0].Reason}, []any{[]string{"acme"}, ReasonRestart})
	})
}

func TestNodeWithAFullDiskServesOnlyMirrorsThatItHasSaved(t *testing.T) {
	run(t, func(w *world) {
		path, d := filepath.Join(w.TempDir(), FileName), new(faultdisk.Disk)
		w.Cleanup(w.feed.Keep(path, saveOn(d)))
		token := w.token("acme")
		known, unknown := w.connect(token), w.newMirror(token)
		d.Set(func(string, string) error { return syscall.ENOSPC })
		known.conn.Close()
		synctest.Wait()

		known.hello.Runs = []string{"restarted"}
		w.must(known.dial())
		w.wantGoodbye(unknown.dial(), mirrorwire.Unavailable)
		for _, m := range w.feed.Mirrors() {
			w.wantEqual("listed instance", m.Instance, known.hello.Instance)
		}

		d.Set(func(string, string) error { return nil })
		w.must(unknown.dial())
		w.wantEqual("saved processes", len(w.afterCrash(path)), 3)
	})
}

func TestMirrorsThatConnectTogetherShareWrites(t *testing.T) {
	run(t, func(w *world) {
		const count = 2000
		path, d := filepath.Join(w.TempDir(), FileName), new(faultdisk.Disk)
		w.Cleanup(w.feed.Keep(path, saveOn(d)))
		token, writes := w.token("acme"), 0
		d.Set(func(call, _ string) error {
			if call == "create" {
				// The first write lasts until every mirror has joined.
				for writes++; writes == 1 && len(w.feed.Mirrors()) < count; {
				}
			}
			return nil
		})
		errs := make(chan error)
		for range count {
			m := w.newMirror(token)
			go func() { errs <- m.dial() }()
		}
		for range count {
			w.must(<-errs)
		}
		w.wantEqual("saved mirrors", len(w.afterCrash(path)), count)
		w.wantEqual("at most two writes", writes <= 2, true)
	})
}

func TestOnlyAGoodbyeRetiresAMirror(t *testing.T) {
	run(t, func(w *world) {
		token := w.token("acme")
		for _, reason := range []mirrorwire.Reason{mirrorwire.Left, mirrorwire.Stopped, "none"} {
			m := w.newMirror(token)
			m.hello.Host = string(reason)
			w.must(m.dial())
			if reason != "none" {
				m.conn.Write(mirrorwire.AppendGoodbye(nil, &mirrorwire.Goodbye{Reason: reason}))
				synctest.Wait() // a real mirror also waits until the node has handled its goodbye
			}
			m.conn.Close()
		}
		counted := func(after time.Duration) (hosts []string) {
			time.Sleep(after)
			for _, m := range w.feed.Mirrors() {
				if !m.Retired() {
					hosts = append(hosts, m.Host)
				}
			}
			return hosts
		}
		w.wantEqual("before ten minutes", counted(9*time.Minute), "[none stopped]")
		w.wantEqual("after ten minutes", counted(2*time.Minute), "[none]")
		w.wantEqual("after a month", counted(30*24*time.Hour), "[none]")
	})
}

func TestGoodbyeInAHelloIsConfirmedOnlyOnceItIsSaved(t *testing.T) {
	run(t, func(w *world) {
		path, d := filepath.Join(w.TempDir(), FileName), new(faultdisk.Disk)
		w.Cleanup(w.feed.Keep(path, saveOn(d)))
		m := w.newMirror(w.token("acme"))
		m.hello.Goodbye = mirrorwire.Left
		d.Set(func(string, string) error { return syscall.ENOSPC })
		w.wantGoodbye(m.dial(), mirrorwire.Unavailable)
		d.Set(func(string, string) error { return nil })
		w.wantGoodbye(m.dial(), mirrorwire.Left)
		saved := w.afterCrash(path)
		w.wantEqual("one retired mirror is saved", len(saved) == 1 && saved[0].Retired(), true)
	})
}

func TestLostGateCountsUntilItIsPastItsAgeLimit(t *testing.T) {
	run(t, func(w *world) {
		path := filepath.Join(w.TempDir(), FileName)
		w.Cleanup(w.feed.Keep(path, saveOn(disk.Real{})))
		gate, mirror := w.gateToken("acme"), w.token("acme")
		lose := func(host string, t *token, maxAgeMS int64, goodbye mirrorwire.Reason) {
			m := w.newMirror(t)
			m.hello.Host, m.hello.MaxAgeMS, m.hello.Goodbye = host, maxAgeMS, goodbye
			w.wantEqual("a stream is open", m.dial() == nil, goodbye == "")
			m.conn.Close()
		}
		lose("limited", gate, 60_000, "")
		lose("stopped", gate, 60_000, mirrorwire.Stopped)
		lose("unlimited", gate, 0, "")
		lose("negative", gate, -1, "")
		lose("huge", gate, math.MaxInt64, "")
		lose("mirror", mirror, 60_000, "")
		counted := func(f *Feed, after time.Duration) (hosts []string) {
			time.Sleep(after)
			f.Expire()
			for _, m := range f.Mirrors() {
				if !m.Retired() {
					hosts = append(hosts, m.Host)
				}
			}
			return hosts
		}
		const all, remaining = "[huge limited mirror negative stopped unlimited]", "[huge mirror negative unlimited]"
		w.wantEqual("within the margin", counted(w.feed, 64*time.Second), all)

		restarted := w.restart(path)
		w.wantEqual("after the margin", counted(w.feed, 2*time.Second), remaining)
		w.wantEqual("saved, with the goodbye", len(w.afterCrash(path)), 5)
		w.wantEqual("within the margin since the restart", counted(restarted, 62*time.Second), all)
		w.wantEqual("after the margin since the restart", counted(restarted, 2*time.Second), remaining)
	})
}

// After a crash, the saved entry would expire while the gate still admits requests.
func TestNodeWithAFullDiskRejectsAGateThatHasLostItsAgeLimit(t *testing.T) {
	run(t, func(w *world) {
		d := new(faultdisk.Disk)
		w.Cleanup(w.feed.Keep(filepath.Join(w.TempDir(), FileName), saveOn(d)))
		m := w.newMirror(w.gateToken("acme"))
		m.hello.MaxAgeMS = 60_000
		w.must(m.dial())
		d.Set(func(string, string) error { return syscall.ENOSPC })
		m.conn.Close()
		synctest.Wait()
		m.hello.Runs = []string{"restarted"}
		w.must(m.dial())
		m.hello.Runs, m.hello.MaxAgeMS = []string{"unlimited"}, 0
		w.wantGoodbye(m.dial(), mirrorwire.Unavailable)
	})
}

func TestForgetKeepsAMirrorThatHasReconnected(t *testing.T) {
	run(t, func(w *world) {
		m := w.connect(w.token("acme"))
		m.conn.Close()
		time.Sleep(time.Second)
		departed, _ := w.feed.Departed()
		w.must(m.dial())
		m.conn.Close()
		synctest.Wait()
		w.must(w.feed.Forget(departed))
		w.wantEqual("mirrors", len(w.feed.Mirrors()), 1)
	})
}

func TestOverflowOfDepartedMirrorsCountsForTheirTenants(t *testing.T) {
	d := departures{}
	d.add(Mirror{Instance: "retired", Reason: string(mirrorwire.Left)})
	for i := range maxDeparted + 50 {
		d.add(Mirror{Instance: fmt.Sprint(i), TokenID: "t1", Tenants: []string{"acme"}, DisconnectedAt: time.Now(), Reason: ReasonClosed})
	}
	overflow := d[departureKey{tokenID: "t1", host: "overflow-t1"}]
	assert.Len(t, d, maxDeparted+1)
	assert.Equal(t, ReasonOverflow, overflow.Reason)
	assert.False(t, overflow.Retired(), "Retired")
	if !overflow.covers([]string{"acme"}) || overflow.covers([]string{"globex"}) {
		t.Errorf("the overflow is for the tenants %q", overflow.Tenants)
	}
}

func TestLapsedMirrorsHaveAUsableCopy(t *testing.T) {
	stopped, old := string(mirrorwire.Stopped), time.Now().Add(-time.Hour)
	for name, tt := range map[string]struct {
		mirror Mirror
		want   bool
	}{
		"stopped":              {Mirror{Reason: stopped, DisconnectedAt: old}, true},
		"within its age limit": {Mirror{Reason: stopped, DisconnectedAt: old, staleAt: time.Now().Add(time.Hour)}, true},
		"past its age limit":   {Mirror{Reason: stopped, DisconnectedAt: old, staleAt: old}, false},
		"withdrawn":            {Mirror{Reason: string(mirrorwire.Left), DisconnectedAt: old}, false},
	} {
		if got := tt.mirror.Lapsed(); got != tt.want {
			t.Errorf("%s: Lapsed = %t", name, got)
		}
	}
}

func TestLapsedMirrorsAreLimited(t *testing.T) {
	run(t, func(w *world) {
		f := w.restart(filepath.Join(w.TempDir(), FileName))
		stop := func(token string, count int) (lapsed []string) {
			for i := range count {
				f.departed.add(Mirror{TokenID: token, Host: fmt.Sprint(token, "-", i), DisconnectedAt: time.Now(), Reason: string(mirrorwire.Stopped)})
				time.Sleep(time.Second)
			}
			time.Sleep(StoppedMemory)
			f.LimitLapsed()
			for _, m := range f.Mirrors() {
				if m.Lapsed() {
					lapsed = append(lapsed, m.Host)
				}
			}
			return lapsed
		}
		stop("host", 1)
		lapsed := stop("pod", maxLapsedPerToken+1)
		w.wantEqual("after a rollout", []any{len(lapsed), lapsed[:2]}, []any{maxLapsedPerToken + 1, "[host-0 pod-1]"})
		for i := range maxLapsed / maxLapsedPerToken {
			lapsed = stop(fmt.Sprint("token", i), maxLapsedPerToken)
		}
		w.wantEqual("with many tokens", []any{len(lapsed), lapsed[0]}, []any{maxLapsed, "token0-0"})
	})
}

func saveOn(fsys disk.FS) func(string, []byte) error {
	return func(path string, content []byte) error { return disk.Save(fsys, path, content) }
}
