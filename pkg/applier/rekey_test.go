package applier

import (
	"encoding/base64"
	"fmt"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

var (
	oldKey = mutation.KeyName{ID: "0ld0ld", Check: "check of the old"}
	newKey = mutation.KeyName{ID: "4ew4ew", Check: "check of the new"}
)

// sealedUnderKey returns the nth fake value sealed under key, with a unique nonce.
func sealedUnderKey(n int, key mutation.KeyName) store.Sealed {
	b64 := base64.RawURLEncoding.EncodeToString
	return store.Sealed{Enc: "A256GCM", KeyID: key.ID, Nonce: b64(fmt.Appendf(nil, "%.3s-%08d", key.ID, n)), Ciphertext: b64(fmt.Appendf(nil, "what is sealed under %s, %08d", key.ID, n))}
}

func keyUnder(n int, state string, key mutation.KeyName) store.Key {
	k := signingKey(n, state)
	s := sealedUnderKey(n, key)
	k.PrivateKey = &s
	return k
}

// sealWorld adds a CA key, a request key and signing keys, all sealed under the old
// key.
func (w *world) sealWorld() {
	w.t.Helper()
	requests := sealedUnderKey(101, oldKey)
	w.fatal(w.tx.PutSystem(ClusterPath, mutation.Found{ClusterID: cluster, Generation: 1, CAKey: sealedUnderKey(100, oldKey),
		KeyID: oldKey.ID, KeyCheck: oldKey.Check, Level: 1, RequestKey: &requests}))
	w.must(w.rotate("acme", keyUnder(1, store.KeyActive, oldKey), keyUnder(2, store.KeyNext, oldKey), signingKey(3, store.KeyRetiring), signingKey(4, store.KeyRevoked)))
	w.must(w.rotate("global", keyUnder(9, store.KeyActive, oldKey)))
}

func (w *world) rekeyStep(step, roll string, key mutation.KeyName) mutation.Mutation {
	return w.system(mutation.SysRekey, mutation.Rekey{Step: step, Roll: roll, Key: key})
}

// atPhase calls sealWorld and advances the rollover r1 to phase.
func (w *world) atPhase(phase string) {
	w.t.Helper()
	w.sealWorld()
	if phase == "" {
		return
	}
	w.must(w.rekeyStep(mutation.RekeyBegin, "r1", newKey))
	if phase == mutation.RollSwitched {
		w.must(w.rekeyStep(mutation.RekeySwitch, "r1", newKey))
	}
}

// rewrap returns the payload that re-encrypts the values in the given documents.
func (w *world) rewrap(paths ...string) mutation.Rewrap {
	out := mutation.Rewrap{Roll: "r1"}
	n := 200
	for _, path := range paths {
		d := w.tx.Get(path)
		doc := mutation.RewrapDoc{Path: path, Base: d.Sum.String()}
		for _, s := range store.SealedIn(path, d.Bytes) {
			n++
			doc.Values = append(doc.Values, mutation.RewrapValue{From: s.Nonce, Now: sealedUnderKey(n, newKey)})
		}
		out.Docs = append(out.Docs, doc)
	}
	return out
}

func TestRekey(t *testing.T) {
	acme, global := store.KeysetPath("acme"), store.KeysetPath(store.GlobalOwner)
	step := func(phase, step, roll string, key mutation.KeyName) func(w *world) []mutation.Mutation {
		return func(w *world) []mutation.Mutation { w.atPhase(phase); return one(w.rekeyStep(step, roll, key)) }
	}
	rewrapped := func(phase string, change func(w *world, r *mutation.Rewrap), paths ...string) func(w *world) []mutation.Mutation {
		return func(w *world) []mutation.Mutation {
			w.atPhase(phase)
			r := w.rewrap(paths...)
			if change != nil {
				change(w, &r)
			}
			return one(w.system(mutation.SysRewrap, r))
		}
	}
	none := func(*world, *mutation.Rewrap) {}
	check(t, []rule{
		{"begins", step("", mutation.RekeyBegin, "r1", newKey), "", "", RekeyPath, ""},
		{"requires an initialized cluster", func(w *world) []mutation.Mutation {
			w.tx.DeleteSystem(ClusterPath)
			return one(w.rekeyStep(mutation.RekeyBegin, "r1", newKey))
		}, store.CodeConflict, "not been initialized", "", ""},
		{"begins once", step(mutation.RollBegun, mutation.RekeyBegin, "r2", mutation.KeyName{ID: "x", Check: "y"}), store.CodeConflict, "another cluster key rotation", "", ""},
		{"refuses to reuse the current key", step("", mutation.RekeyBegin, "r1", oldKey), store.CodeConflict, "cannot be reused", "", ""},
		{"does not begin after the switch", step(mutation.RollSwitched, mutation.RekeyBegin, "r2", mutation.KeyName{ID: "x", Check: "y"}), store.CodeConflict, "another cluster key rotation", "", ""},
		{"needs a request key", func(w *world) []mutation.Mutation {
			w.sealWorld()
			w.fatal(w.tx.PutSystem(ClusterPath, mutation.Found{ClusterID: cluster, KeyID: oldKey.ID, KeyCheck: oldKey.Check}))
			return one(w.rekeyStep(mutation.RekeyBegin, "r1", newKey))
		}, store.CodeInternal, "lacks the request key", "", ""},
		{"accepts the request key of an older cluster", func(w *world) []mutation.Mutation {
			w.sealWorld()
			w.fatal(w.tx.PutSystem(ClusterPath, mutation.Found{ClusterID: cluster, KeyID: oldKey.ID, KeyCheck: oldKey.Check}))
			s := sealedUnderKey(77, oldKey)
			return one(w.system(mutation.SysRekey, mutation.Rekey{Step: mutation.RekeyBegin, Roll: "r1", Key: newKey, RequestKey: &s}))
		}, "", "", ClusterPath + " " + RekeyPath, ""},
		{"restarts with a replacement key", func(w *world) []mutation.Mutation {
			w.atPhase(mutation.RollBegun)
			return one(w.system(mutation.SysRekey, mutation.Rekey{Step: mutation.RekeyBegin, Roll: "r1", Key: mutation.KeyName{ID: "x", Check: "y"}, Replaces: newKey.ID}))
		}, "", "", RekeyPath, ""},
		{"refuses to replace a key that is not the next one", func(w *world) []mutation.Mutation {
			w.atPhase(mutation.RollBegun)
			return one(w.system(mutation.SysRekey, mutation.Rekey{Step: mutation.RekeyBegin, Roll: "r1", Key: mutation.KeyName{ID: "x", Check: "y"}, Replaces: "z"}))
		}, store.CodeConflict, "another cluster key rotation", "", ""},

		{"switches", step(mutation.RollBegun, mutation.RekeySwitch, "r1", newKey), "", "", ClusterPath + " " + RekeyPath, ""},
		{"switches once", step(mutation.RollSwitched, mutation.RekeySwitch, "r1", newKey), store.CodeConflict, "another cluster key rotation", "", ""},
		{"switches only after it has begun", step("", mutation.RekeySwitch, "r1", newKey), store.CodeConflict, "may have already finished", "", ""},
		{"switches to its own key only", step(mutation.RollBegun, mutation.RekeySwitch, "r1", mutation.KeyName{ID: newKey.ID, Check: "y"}), store.CodeConflict, "another cluster key rotation", "", ""},
		{"switches only its own rollover", step(mutation.RollBegun, mutation.RekeySwitch, "r2", newKey), store.CodeConflict, "another cluster key rotation", "", ""},

		{"re-encrypts", rewrapped(mutation.RollSwitched, none, acme, ClusterPath), "", "", acme + " " + ClusterPath + " " + RekeyPath, "keyset/acme"},
		{"re-encrypts several documents", rewrapped(mutation.RollSwitched, none, acme, global), "", "", acme + " " + global + " " + RekeyPath, "keyset/acme keyset/global"},
		{"refuses to re-encrypt before the switch", rewrapped(mutation.RollBegun, none, acme), store.CodeConflict, "another cluster key rotation", "", ""},
		{"refuses to re-encrypt without a rollover", rewrapped("", none, acme), store.CodeConflict, "may have already finished", "", ""},
		{"is stale if the document changed", rewrapped(mutation.RollSwitched, func(w *world, _ *mutation.Rewrap) {
			w.must(w.rotate("acme", keyUnder(1, store.KeyActive, oldKey), keyUnder(2, store.KeyNext, oldKey), signingKey(3, store.KeyRetiring), signingKey(4, store.KeyRevoked)))
		}, acme, global), stale, "", "", ""},
		{"is stale if the document was deleted", rewrapped(mutation.RollSwitched, func(w *world, _ *mutation.Rewrap) {
			w.must(w.delete(mutation.TenantDelete, "acme", "", 0))
		}, global, acme), stale, "", "", ""},
		{"refuses to re-encrypt under another key", rewrapped(mutation.RollSwitched, func(_ *world, r *mutation.Rewrap) {
			r.Docs[0].Values[1].Now.KeyID = "x"
		}, acme), store.CodeInternal, "has no value", "", ""},
		{"refuses to replace a missing value", rewrapped(mutation.RollSwitched, func(_ *world, r *mutation.Rewrap) {
			r.Docs[1].Values[0].From = "x"
		}, global, acme), store.CodeInternal, "has no value", "", ""},
		{"refuses a malformed sealed value", rewrapped(mutation.RollSwitched, func(_ *world, r *mutation.Rewrap) {
			r.Docs[0].Values[0].Now.Nonce = "short"
		}, acme), store.CodeInvalid, "nonce", "", ""},
		{"refuses a duplicate document", rewrapped(mutation.RollSwitched, none, acme, acme), store.CodeInternal, "duplicate path", "", ""},
		{"refuses a scope document", rewrapped(mutation.RollSwitched, none, acme, store.ScopePath("acme", "openid")), store.CodeInternal, "cannot contain encrypted values", "", ""},

		{"does not retire a key that is in use", step(mutation.RollSwitched, mutation.RekeyRetire, "r1", oldKey), store.CodeRefused, "cannot be retired yet", "", ""},
		{"does not retire the key of the CA", func(w *world) []mutation.Mutation {
			w.atPhase(mutation.RollSwitched)
			w.must(w.system(mutation.SysRewrap, w.rewrap(acme, global)))
			return one(w.rekeyStep(mutation.RekeyRetire, "r1", oldKey))
		}, store.CodeRefused, ClusterPath, "", ""},
		{"does not retire a key that a stage uses", func(w *world) []mutation.Mutation {
			w.atPhase(mutation.RollSwitched)
			w.stage("st1", doc(w.tx.Get(acme)))
			w.must(w.system(mutation.SysRewrap, w.rewrap(acme, global, ClusterPath)))
			return one(w.rekeyStep(mutation.RekeyRetire, "r1", oldKey))
		}, store.CodeRefused, "in an unfinished restore", "", ""},
		{"retires the old key", func(w *world) []mutation.Mutation {
			w.atPhase(mutation.RollSwitched)
			w.must(w.system(mutation.SysRewrap, w.rewrap(acme, global, ClusterPath)))
			return one(w.rekeyStep(mutation.RekeyRetire, "r1", oldKey))
		}, "", "", RekeyPath, ""},
		{"retires the old key only", func(w *world) []mutation.Mutation {
			w.atPhase(mutation.RollSwitched)
			w.must(w.system(mutation.SysRewrap, w.rewrap(acme, global, ClusterPath)))
			return one(w.rekeyStep(mutation.RekeyRetire, "r1", newKey))
		}, store.CodeConflict, "another cluster key rotation", "", ""},
		{"refuses to keep a second key during a rollover", step(mutation.RollBegun, mutation.RekeyKeep, "r2", mutation.KeyName{ID: "x", Check: "y"}), store.CodeConflict, "another cluster key rotation", "", ""},
		{"keeps a second key", step("", mutation.RekeyKeep, "r1", newKey), "", "", RekeyPath, ""},
	})
}

// A command that was built before a rollover step, or for another cluster, cannot
// introduce values sealed under the wrong key.
func TestValuesEncryptedWithTheWrongKeyAreRejected(t *testing.T) {
	stranger := mutation.KeyName{ID: "57r4ng", Check: "?"}
	for _, tt := range []struct {
		phase string
		good  []mutation.KeyName
	}{
		{"", []mutation.KeyName{oldKey, newKey, stranger}}, // before the first rekey, any key is accepted, as in earlier releases
		{mutation.RollBegun, []mutation.KeyName{oldKey}},
		{mutation.RollSwitched, []mutation.KeyName{oldKey, newKey}},
		{"retired", []mutation.KeyName{newKey}},
	} {
		for _, key := range []mutation.KeyName{oldKey, newKey, stranger} {
			t.Run(tt.phase+"/"+key.ID, func(t *testing.T) {
				w := populated(t)
				if tt.phase == "retired" {
					w.atPhase(mutation.RollSwitched)
					w.must(w.system(mutation.SysRewrap, w.rewrap(store.KeysetPath("acme"), store.KeysetPath(store.GlobalOwner), ClusterPath)))
					w.must(w.rekeyStep(mutation.RekeyRetire, "r1", oldKey))
				} else {
					w.atPhase(tt.phase)
				}
				good := false
				for _, g := range tt.good {
					good = good || g == key
				}
				before := w.image()
				res := w.do(w.rotate(store.GlobalOwner, keyUnder(9, store.KeyActive, key), keyUnder(10, store.KeyNext, key)))
				if (res.Refusal == nil) != good || res.Refusal != nil && !res.Stale {
					t.Errorf("a keyset: %v (stale %v), want it accepted: %v", res.Refusal, res.Stale, good)
				}
				w.tx = before.Begin()
				ks, err := store.Stored[store.Keyset](before.Get(store.KeysetPath(store.GlobalOwner)))
				w.fatal(err)
				s := sealedUnderKey(300, key)
				ks.Keys[0].PrivateKey = &s
				w.must(w.system(mutation.SysStageBegin, mutation.StageBegin{Stage: "st1"}))
				res = w.do(w.system(mutation.SysStagePut, put("st1", mutation.StageDoc{Path: store.KeysetPath(store.GlobalOwner), Bytes: store.Encode(ks)})))
				if (res.Refusal == nil) != good || res.Refusal != nil && (res.Refusal.Code != store.CodeConflict || !strings.Contains(res.Refusal.Message, key.ID)) {
					t.Errorf("staged: %v, want it accepted: %v", res.Refusal, good)
				}
			})
		}
	}
}

// The state keeps the last MaxPastKeys rollovers, so that a retry gets its result and
// former keys are recognized.
func TestRekeyHistoryIsBounded(t *testing.T) {
	w := populated(t)
	w.sealWorld()
	now := oldKey
	const rolls = mutation.MaxPastKeys + 6
	for i := range rolls {
		next := mutation.KeyName{ID: fmt.Sprintf("key-%d", i), Check: fmt.Sprintf("check-%d", i)}
		roll := fmt.Sprintf("roll-%d", i)
		w.must(w.rekeyStep(mutation.RekeyBegin, roll, next))
		w.must(w.rekeyStep(mutation.RekeySwitch, roll, next))
		r := w.rewrap(store.KeysetPath("acme"), store.KeysetPath(store.GlobalOwner), ClusterPath)
		r.Roll = roll
		for d := range r.Docs {
			for v := range r.Docs[d].Values {
				r.Docs[d].Values[v].Now = sealedUnderKey(1000*i+100*d+v, next)
			}
		}
		w.must(w.system(mutation.SysRewrap, r))
		w.must(w.rekeyStep(mutation.RekeyRetire, roll, now))
		now = next
	}
	var state mutation.Rollover
	w.tx.System(RekeyPath, &state)
	if len(state.Past) != mutation.MaxPastKeys || state.Phase != "" {
		t.Fatalf("%d keys are remembered, phase %q", len(state.Past), state.Phase)
	}
	past, ok := state.Done(fmt.Sprintf("roll-%d", rolls-1))
	if !ok || past.By != now.ID || past.Values != 5 || past.ID != fmt.Sprintf("key-%d", rolls-2) {
		t.Errorf("the last one is remembered as %+v, %v", past, ok)
	}
	if state.Knows(oldKey.Check) || !state.Knows(fmt.Sprintf("check-%d", rolls-2)) || state.Knows(now.Check) {
		t.Error("the first key is remembered, or the last old one is not, or the one that seals counts as past")
	}
}

func TestRekeyNeverReturnsToARetiredKey(t *testing.T) {
	afterRotation := func(kind mutation.Kind, payload any) func(*world) []mutation.Mutation {
		return func(w *world) []mutation.Mutation {
			w.rewrapAll()
			w.must(w.rekeyStep(mutation.RekeyRetire, "r1", oldKey))
			return one(w.system(kind, payload))
		}
	}
	step := func(step, id, check string) func(*world) []mutation.Mutation {
		key := mutation.KeyName{ID: id, Check: check}
		return afterRotation(mutation.SysRekey, mutation.Rekey{Step: step, Roll: "r2", Key: key})
	}
	announceCA := func(key mutation.KeyName) func(*world) []mutation.Mutation {
		ca := mutation.Succession{Step: mutation.CAAnnounce, CA: "next", CAKey: new(sealedUnderKey(1, key))}
		return afterRotation(mutation.SysCA, ca)
	}
	const reused = "cannot be reused"
	check(t, []rule{
		accepts("third key", step(mutation.RekeyBegin, "third", "check"), RekeyPath),
		rejects("no ID", step(mutation.RekeyBegin, "", "check"), store.CodeConflict, reused),
		rejects("ID of the current key", step(mutation.RekeyBegin, newKey.ID, "check"), store.CodeConflict, reused),
		rejects("current key", step(mutation.RekeyBegin, "third", newKey.Check), store.CodeConflict, reused),
		rejects("retired key", step(mutation.RekeyBegin, "third", oldKey.Check), store.CodeConflict, reused),
		rejects("keeping the retired key", step(mutation.RekeyKeep, oldKey.ID, oldKey.Check),
			store.CodeConflict, "no cluster key rotation"),
		accepts("CA under the current key", announceCA(newKey), ClusterPath),
		rejects("CA under the retired key", announceCA(oldKey), store.CodeConflict, "has since been retired"),
	})
}

// rewrapAll advances the rollover r1 until only the retirement of the old key remains.
func (w *world) rewrapAll() {
	w.t.Helper()
	w.atPhase(mutation.RollSwitched)
	w.must(w.system(mutation.SysRewrap, w.rewrap(ClusterPath, store.KeysetPath("acme"), store.KeysetPath("global"))))
}

func TestRekeyStepMustMatchTheRotation(t *testing.T) {
	const other = "another cluster key rotation"
	retire := func(roll string) func(*world) []mutation.Mutation {
		return func(w *world) []mutation.Mutation {
			w.rewrapAll()
			// A restore without values under the old key does not delay the retirement.
			w.stage("st1", doc(w.tx.Get(store.KeysetPath("acme"))), mutation.StageDoc{Path: clientAt("acme", "web")})
			return one(w.rekeyStep(mutation.RekeyRetire, roll, oldKey))
		}
	}
	check(t, []rule{
		accepts("retirement", retire("r1"), RekeyPath),
		rejects("retirement in another rotation", retire("r2"), store.CodeConflict, other),
		rejects("retirement before the switch", func(w *world) []mutation.Mutation {
			w.atPhase(mutation.RollBegun)
			return one(w.rekeyStep(mutation.RekeyRetire, "r1", mutation.KeyName{}))
		}, store.CodeConflict, other),
		rejects("second switch", func(w *world) []mutation.Mutation {
			w.atPhase(mutation.RollSwitched)
			return one(w.rekeyStep(mutation.RekeySwitch, "r1", mutation.KeyName{}))
		}, store.CodeConflict, other),
		rejects("keeping the current key as an old one", func(w *world) []mutation.Mutation {
			w.sealWorld()
			return one(w.rekeyStep(mutation.RekeyKeep, "r1", oldKey))
		}, store.CodeConflict, "no cluster key rotation"),
		rejects("values of another rotation", func(w *world) []mutation.Mutation {
			w.atPhase(mutation.RollSwitched)
			values := w.rewrap(ClusterPath)
			values.Roll = "r2"
			return one(w.system(mutation.SysRewrap, values))
		}, store.CodeConflict, other),
		rejects("values that are already re-encrypted", func(w *world) []mutation.Mutation {
			w.rewrapAll()
			return one(w.system(mutation.SysRewrap, w.rewrap(ClusterPath)))
		}, store.CodeInternal, "has no value with nonce"),
	})
}
