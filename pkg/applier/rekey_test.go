package applier

import (
	"encoding/base64"
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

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
	return store.Sealed{
		Enc:        "A256GCM",
		KeyID:      key.ID,
		Nonce:      b64(fmt.Appendf(nil, "%.3s-%08d", key.ID, n)),
		Ciphertext: b64(fmt.Appendf(nil, "what is sealed under %s, %08d", key.ID, n)),
	}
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
	w.fatal(w.tx.PutSystem(ClusterPath, mutation.Found{
		ClusterID:  cluster,
		Generation: 1,
		CAKey:      sealedUnderKey(100, oldKey),
		KeyID:      oldKey.ID,
		KeyCheck:   oldKey.Check,
		Level:      1,
		RequestKey: &requests,
	}))
	w.must(w.rotate("acme",
		keyUnder(1, store.KeyActive, oldKey), keyUnder(2, store.KeyNext, oldKey),
		signingKey(3, store.KeyRetiring), signingKey(4, store.KeyRevoked)))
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
	type edit = func(w *world, r *mutation.Rewrap)
	rewrapped := func(phase string, change edit, paths ...string) func(w *world) []mutation.Mutation {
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
		{fact: "begins", command: step("", mutation.RekeyBegin, "r1", newKey), changes: RekeyPath},
		{
			fact: "requires an initialized cluster",
			command: func(w *world) []mutation.Mutation {
				w.tx.DeleteSystem(ClusterPath)
				return one(w.rekeyStep(mutation.RekeyBegin, "r1", newKey))
			},
			code: store.CodeConflict,
			says: "not been initialized",
		},
		{
			fact:    "begins once",
			command: step(mutation.RollBegun, mutation.RekeyBegin, "r2", mutation.KeyName{ID: "x", Check: "y"}),
			code:    store.CodeConflict,
			says:    "another cluster key rotation",
		},
		{
			fact:    "refuses to reuse the current key",
			command: step("", mutation.RekeyBegin, "r1", oldKey),
			code:    store.CodeConflict,
			says:    "cannot be reused",
		},
		{
			fact:    "does not begin after the switch",
			command: step(mutation.RollSwitched, mutation.RekeyBegin, "r2", mutation.KeyName{ID: "x", Check: "y"}),
			code:    store.CodeConflict,
			says:    "another cluster key rotation",
		},
		{
			fact: "needs a request key",
			command: func(w *world) []mutation.Mutation {
				w.sealWorld()
				found := mutation.Found{ClusterID: cluster, KeyID: oldKey.ID, KeyCheck: oldKey.Check}
				w.fatal(w.tx.PutSystem(ClusterPath, found))
				return one(w.rekeyStep(mutation.RekeyBegin, "r1", newKey))
			},
			code: store.CodeInternal,
			says: "lacks the request key",
		},
		{
			fact: "accepts the request key of an older cluster",
			command: func(w *world) []mutation.Mutation {
				w.sealWorld()
				found := mutation.Found{ClusterID: cluster, KeyID: oldKey.ID, KeyCheck: oldKey.Check}
				w.fatal(w.tx.PutSystem(ClusterPath, found))
				s := sealedUnderKey(77, oldKey)
				rekey := mutation.Rekey{Step: mutation.RekeyBegin, Roll: "r1", Key: newKey, RequestKey: &s}
				return one(w.system(mutation.SysRekey, rekey))
			},
			changes: ClusterPath + " " + RekeyPath,
		},
		{
			fact: "restarts with a replacement key",
			command: func(w *world) []mutation.Mutation {
				w.atPhase(mutation.RollBegun)
				return one(w.system(mutation.SysRekey, mutation.Rekey{
					Step:     mutation.RekeyBegin,
					Roll:     "r1",
					Key:      mutation.KeyName{ID: "x", Check: "y"},
					Replaces: newKey.ID,
				}))
			},
			changes: RekeyPath,
		},
		{
			fact: "refuses to replace a key that is not the next one",
			command: func(w *world) []mutation.Mutation {
				w.atPhase(mutation.RollBegun)
				return one(w.system(mutation.SysRekey, mutation.Rekey{
					Step:     mutation.RekeyBegin,
					Roll:     "r1",
					Key:      mutation.KeyName{ID: "x", Check: "y"},
					Replaces: "z",
				}))
			},
			code: store.CodeConflict,
			says: "another cluster key rotation",
		},

		{
			fact:    "switches",
			command: step(mutation.RollBegun, mutation.RekeySwitch, "r1", newKey),
			changes: ClusterPath + " " + RekeyPath,
		},
		{
			fact:    "switches once",
			command: step(mutation.RollSwitched, mutation.RekeySwitch, "r1", newKey),
			code:    store.CodeConflict,
			says:    "another cluster key rotation",
		},
		{
			fact:    "switches only after it has begun",
			command: step("", mutation.RekeySwitch, "r1", newKey),
			code:    store.CodeConflict,
			says:    "may have already finished",
		},
		{
			fact:    "switches to its own key only",
			command: step(mutation.RollBegun, mutation.RekeySwitch, "r1", mutation.KeyName{ID: newKey.ID, Check: "y"}),
			code:    store.CodeConflict,
			says:    "another cluster key rotation",
		},
		{
			fact:    "switches only its own rollover",
			command: step(mutation.RollBegun, mutation.RekeySwitch, "r2", newKey),
			code:    store.CodeConflict,
			says:    "another cluster key rotation",
		},

		{
			fact:    "re-encrypts",
			command: rewrapped(mutation.RollSwitched, none, acme, ClusterPath),
			changes: acme + " " + ClusterPath + " " + RekeyPath,
			names:   "keyset/acme",
		},
		{
			fact:    "re-encrypts several documents",
			command: rewrapped(mutation.RollSwitched, none, acme, global),
			changes: acme + " " + global + " " + RekeyPath,
			names:   "keyset/acme keyset/global",
		},
		{
			fact:    "refuses to re-encrypt before the switch",
			command: rewrapped(mutation.RollBegun, none, acme),
			code:    store.CodeConflict,
			says:    "another cluster key rotation",
		},
		{
			fact:    "refuses to re-encrypt without a rollover",
			command: rewrapped("", none, acme),
			code:    store.CodeConflict,
			says:    "may have already finished",
		},
		{
			fact: "is stale if the document changed",
			command: rewrapped(mutation.RollSwitched, func(w *world, _ *mutation.Rewrap) {
				w.must(w.rotate("acme",
					keyUnder(1, store.KeyActive, oldKey), keyUnder(2, store.KeyNext, oldKey),
					signingKey(3, store.KeyRetiring), signingKey(4, store.KeyRevoked)))
			}, acme, global),
			code: stale,
		},
		{
			fact: "is stale if the document was deleted",
			command: rewrapped(mutation.RollSwitched, func(w *world, _ *mutation.Rewrap) {
				w.must(w.delete(mutation.TenantDelete, "acme", "", 0))
			}, global, acme),
			code: stale,
		},
		{
			fact: "refuses to re-encrypt under another key",
			command: rewrapped(mutation.RollSwitched, func(_ *world, r *mutation.Rewrap) {
				r.Docs[0].Values[1].Now.KeyID = "x"
			}, acme),
			code: store.CodeInternal,
			says: "has no value",
		},
		{
			fact: "refuses to replace a missing value",
			command: rewrapped(mutation.RollSwitched, func(_ *world, r *mutation.Rewrap) {
				r.Docs[1].Values[0].From = "x"
			}, global, acme),
			code: store.CodeInternal,
			says: "has no value",
		},
		{
			fact: "refuses a malformed sealed value",
			command: rewrapped(mutation.RollSwitched, func(_ *world, r *mutation.Rewrap) {
				r.Docs[0].Values[0].Now.Nonce = "short"
			}, acme),
			code: store.CodeInvalid,
			says: "nonce",
		},
		{
			fact:    "refuses a duplicate document",
			command: rewrapped(mutation.RollSwitched, none, acme, acme),
			code:    store.CodeInternal,
			says:    "duplicate path",
		},
		{
			fact:    "refuses a scope document",
			command: rewrapped(mutation.RollSwitched, none, acme, store.ScopePath("acme", "openid")),
			code:    store.CodeInternal,
			says:    "cannot contain encrypted values",
		},

		{
			fact:    "does not retire a key that is in use",
			command: step(mutation.RollSwitched, mutation.RekeyRetire, "r1", oldKey),
			code:    store.CodeRefused,
			says:    "cannot be retired yet",
		},
		{
			fact: "does not retire the key of the CA",
			command: func(w *world) []mutation.Mutation {
				w.atPhase(mutation.RollSwitched)
				w.must(w.system(mutation.SysRewrap, w.rewrap(acme, global)))
				return one(w.rekeyStep(mutation.RekeyRetire, "r1", oldKey))
			},
			code: store.CodeRefused,
			says: ClusterPath,
		},
		{
			fact: "does not retire a key that a stage uses",
			command: func(w *world) []mutation.Mutation {
				w.atPhase(mutation.RollSwitched)
				w.stage("st1", doc(w.tx.Get(acme)))
				w.must(w.system(mutation.SysRewrap, w.rewrap(acme, global, ClusterPath)))
				return one(w.rekeyStep(mutation.RekeyRetire, "r1", oldKey))
			},
			code: store.CodeRefused,
			says: "in an unfinished restore",
		},
		{
			fact: "retires the old key",
			command: func(w *world) []mutation.Mutation {
				w.atPhase(mutation.RollSwitched)
				w.must(w.system(mutation.SysRewrap, w.rewrap(acme, global, ClusterPath)))
				return one(w.rekeyStep(mutation.RekeyRetire, "r1", oldKey))
			},
			changes: RekeyPath,
		},
		{
			fact: "retires the old key only",
			command: func(w *world) []mutation.Mutation {
				w.atPhase(mutation.RollSwitched)
				w.must(w.system(mutation.SysRewrap, w.rewrap(acme, global, ClusterPath)))
				return one(w.rekeyStep(mutation.RekeyRetire, "r1", newKey))
			},
			code: store.CodeConflict,
			says: "another cluster key rotation",
		},
		{
			fact:    "refuses to keep a second key during a rollover",
			command: step(mutation.RollBegun, mutation.RekeyKeep, "r2", mutation.KeyName{ID: "x", Check: "y"}),
			code:    store.CodeConflict,
			says:    "another cluster key rotation",
		},
		{fact: "keeps a second key", command: step("", mutation.RekeyKeep, "r1", newKey), changes: RekeyPath},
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
		// Before the first rekey, any key is accepted, as in earlier releases.
		{"", []mutation.KeyName{oldKey, newKey, stranger}},
		{mutation.RollBegun, []mutation.KeyName{oldKey}},
		{mutation.RollSwitched, []mutation.KeyName{oldKey, newKey}},
		{"retired", []mutation.KeyName{newKey}},
	} {
		for _, key := range []mutation.KeyName{oldKey, newKey, stranger} {
			t.Run(tt.phase+"/"+key.ID, func(t *testing.T) {
				w := populated(t)
				if tt.phase == "retired" {
					w.atPhase(mutation.RollSwitched)
					rewrap := w.rewrap(store.KeysetPath("acme"), store.KeysetPath(store.GlobalOwner), ClusterPath)
					w.must(w.system(mutation.SysRewrap, rewrap))
					w.must(w.rekeyStep(mutation.RekeyRetire, "r1", oldKey))
				} else {
					w.atPhase(tt.phase)
				}
				good := false
				for _, g := range tt.good {
					good = good || g == key
				}
				before := w.image()
				rotation := w.rotate(store.GlobalOwner,
					keyUnder(9, store.KeyActive, key), keyUnder(10, store.KeyNext, key))
				res := w.do(rotation)
				assert.Equal(t, good, res.Refusal == nil, "whether the keyset is accepted; refusal: %v", res.Refusal)
				if res.Refusal != nil {
					assert.True(t, res.Stale, "the refusal %v must be stale", res.Refusal)
				}
				w.tx = before.Begin()
				ks, err := store.Stored[store.Keyset](before.Get(store.KeysetPath(store.GlobalOwner)))
				w.fatal(err)
				s := sealedUnderKey(300, key)
				ks.Keys[0].PrivateKey = &s
				w.must(w.system(mutation.SysStageBegin, mutation.StageBegin{Stage: "st1"}))
				staged := mutation.StageDoc{Path: store.KeysetPath(store.GlobalOwner), Bytes: store.Encode(ks)}
				res = w.do(w.system(mutation.SysStagePut, put("st1", staged)))
				assert.Equal(t, good, res.Refusal == nil, "whether staging is accepted; refusal: %v", res.Refusal)
				if res.Refusal != nil {
					assert.Equal(t, store.CodeConflict, res.Refusal.Code, "code of %v", res.Refusal)
					assert.Contains(t, res.Refusal.Message, key.ID)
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
	require.True(t, ok, "the last rollover must be remembered")
	assert.Equal(t, now.ID, past.By)
	assert.Equal(t, 5, past.Values, "re-encrypted values")
	assert.Equal(t, fmt.Sprintf("key-%d", rolls-2), past.ID)
	assert.False(t, state.Knows(oldKey.Check), "the first key must be forgotten")
	assert.True(t, state.Knows(fmt.Sprintf("check-%d", rolls-2)), "the last old key must be remembered")
	assert.False(t, state.Knows(now.Check), "the current key must not count as past")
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
