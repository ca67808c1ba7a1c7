//go:build integration

package sequence

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// A rule is a property that no sequence may violate. Its value is its name for -rules.
type rule string

const (
	savedState        rule = "saved-state"        // the state can be saved and read back; always checked
	noInternalError   rule = "no-internal-error"  // no command exits 1, and no request gets status 500
	revokedSecret     rule = "revoked-secret"     // a revoked or expired secret never becomes valid again
	revokedKey        rule = "revoked-key"        // a revoked key is never published again
	restoreComplete   rule = "restore-complete"   // a restore brings back everything that is not revoked
	restorePreview    rule = "restore-preview"    // a dry run changes nothing and mentions what stays revoked
	registrationToken rule = "registration-token" // a registration access token stops working when it should
	restrictionKept   rule = "restriction-kept"   // a registration access token cannot remove an operator's restriction
	keyImportPolicy   rule = "key-import-policy"  // operators cannot import keys unless that is allowed
	keySetCache       rule = "jwks-max-age"       // a new key signs only after cached key sets have expired
	undoUID           rule = "undo-uid"           // undo does not touch another object with the same name
	undoTenant        rule = "undo-tenant"        // undo -t reverts that tenant, and no other
	tenantBinding     rule = "tenant-binding"     // certificates and tokens are revoked with their tenant
	tenantRecords     rule = "tenant-records"     // users see no records of another tenant with the same slug
	teamBoundary      rule = "team-boundary"      // a token for an owner changes that owner's tenants, and no others
	registeredMark    rule = "registered-mark"    // a self-registered client keeps its "registered" flag and is not exported
	secretCheck       rule = "secret-check"       // all ways to check a secret agree
	idempotency       rule = "idempotency"        // every node replays a repeated request
	staleETag         rule = "stale-etag"         // an ETag matches only the object and version that it came from
	publishedField    rule = "published-field"    // /v1/apply reports whether the files show the change
	changedField      rule = "changed-field"      // apply reports "changed" only with a revision that it created
	stopOnWarning     rule = "stop-on-warning"    // a command that a warning or the guard stops changes and prints nothing
	getRevision       rule = "get-revision"       // get --revision returns the object as it was
	createOnly        rule = "create-only"        // a create-only apply creates a free slug, and changes nothing if it is taken
	firstKeys         rule = "first-keys"         // after the wait for a new tenant, every node publishes its keys

	revokedMirrorToken rule = "revoked-mirror-token" // a revoked mirror token never works again
	mirrorBinding      rule = "mirror-binding"       // a mirror token covers its tenant, but never a later one with the same slug

	secretIdentity   rule = "secret-identity"   // identify finds valid and revoked secrets, and no others
	revocationReason rule = "revocation-reason" // a client lists a revoked secret with its reason
	historyComplete  rule = "history-complete"  // /v1/history and the command agree, and have every write
	driftReport      rule = "drift-report"      // diff reports the clients that no manifest manages
	exportedKey      rule = "exported-key"      // every node exports the current cluster key, also after a rekey

	revokedSession rule = "revoked-session" // a tenant keeps its session revocations, and gets no others
	guardedLogin   rule = "guarded-login"   // a restriction takes effect, and an old provider cannot ignore it
	lockoutKept    rule = "lockout-kept"    // without an override, no apply or restore lifts a lockout that was made by hand
)

var rules = []rule{
	savedState, noInternalError, revokedSecret, revokedKey, restoreComplete, restorePreview, registrationToken, restrictionKept,
	keyImportPolicy, keySetCache, undoUID, tenantBinding, tenantRecords, registeredMark, secretCheck, idempotency, publishedField,
	staleETag, getRevision, revokedMirrorToken, mirrorBinding, secretIdentity, revocationReason,
	historyComplete, driftReport, exportedKey, revokedSession, guardedLogin, undoTenant, changedField, stopOnWarning,
	lockoutKept, teamBoundary, createOnly, firstKeys,
}

type violation struct {
	rule    rule
	message string
}

// violate ends the sequence, unless the rule is switched off.
func (w *world) violate(r rule, format string, args ...any) {
	if *onlyRules == "" || slices.Contains(strings.Split(*onlyRules, ","), string(r)) {
		panic(&violation{r, fmt.Sprintf(format, args...)})
	}
}

// model is what the test knows about a sequence. It comes from the commands that ran and
// from the published documents.
type model struct {
	secrets         map[clientRef][]*secret // every secret that a client ID has had
	secretByHash    map[string]*secret
	lastRevoked     map[clientRef]*secret
	searches        map[string]int // number of "client secret identify" calls, by tenant and node
	revokedKeys     map[revokedKeyIn]bool
	reinstatedKeys  map[jwk]bool    // keys that were un-revoked; restoring an archive may revoke them again
	verifyOnly      map[string]bool // by kid: keys imported with --verify-until
	keyFiles        []string        // private keys that can be imported
	importsAllowed  bool
	servedKeySets   map[string][]servedSet // by tenant slug
	archives        []archive
	exports         []string // folders of manifests
	history         []write
	etags           []etag
	users           []*user
	registrations   []*registered
	trusts          []*trust
	mirrorTokens    []*mirrorToken
	revokedSessions map[string][]sessionRevocation // by tenant uid
	lockouts        map[lockout]bool               // made by hand, and not agreed with by an apply
	deletedClients  map[clientRef]bool             // the same, for the deletions of managed clients
}

func newModel() model {
	return model{
		secrets:        map[clientRef][]*secret{},
		secretByHash:   map[string]*secret{},
		lastRevoked:    map[clientRef]*secret{},
		searches:       map[string]int{},
		revokedKeys:    map[revokedKeyIn]bool{},
		reinstatedKeys: map[jwk]bool{},
		verifyOnly:     map[string]bool{},
		servedKeySets:  map[string][]servedSet{},

		revokedSessions: map[string][]sessionRevocation{},
		lockouts:        map[lockout]bool{},
		deletedClients:  map[clientRef]bool{},
	}
}

// A write is a command that could have changed the state.
type write struct {
	before, after *state
	started       time.Time
	paths         []string // paths of the changed documents
	revision      string   // shell variable with the new revision, if any document changed
}

// noteWrite adds the last write to the history.
func (w *world) noteWrite(started time.Time) {
	entry := write{before: w.before, after: w.now, started: started, paths: changedPaths(w.before, w.now)}
	if len(entry.paths) > 0 {
		entry.revision = w.bind("REV", fmt.Sprint(w.now.revision), "n1 history --limit 1 -o json | jq '.items[0].revision'")
	}
	w.history = append(w.history, entry)
}

// check checks the rules that hold after every write.
func (w *world) check() {
	if !w.unchecked {
		return
	}
	w.unchecked = false
	w.checkSecrets()
	w.checkKeys()
	w.checkUsers()
	w.checkRegistrations()
	w.checkMirrorTokens()
	w.checkTrusts()
	w.checkLogins()
	w.checkLockouts()
	w.checkChangedClients()
}

// probe runs requests that check for a violation. They appear in the printed script only if
// they find one.
func (w *world) probe(requests func()) {
	length := len(w.lines)
	requests()
	w.lines = w.lines[:length]
}
