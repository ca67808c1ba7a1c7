//go:build linux || darwin

package archive

import (
	"slices"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/pkg/store"
)

// noteRebuildSteps prints what is left to do after "restore --offline" of file into dir, starting with what concerns
// everybody. The suggested commands name dir, because a context would select the old cluster. A dry run
// prints what would be left to do.
func noteRebuildSteps(e *cli.Env, archive *snapshot.Contents, file, dir string, dryRun bool) {
	tense := func(done, predicted string) string {
		if dryRun {
			return predicted
		}
		return done
	}

	e.Note("keys and secrets that were revoked after the archive's last change (%s) %s valid again; %s them again",
		archive.Manifest.CreatedAt, tense("are", "would be"), tense("revoke", "you would have to revoke"))
	if hasLogin(archive.Image) {
		e.Note("sessions that were revoked since then %s again too; for each tenant with a login, %s: cpctl --data-dir %s session revoke -t SLUG --all",
			tense("work", "would work"), tense("run", "you would run"), store.ShellWord(dir))
	}
	e.Note("the new cluster %s the old one's signing keys and cluster key; protect it like production, and never use it as a staging system",
		tense("has", "would have"))

	// They stay inactive, because one of them may be an intruder's.
	if n := countTrusts(archive.Image); n > 0 {
		e.Note("the rebuild %s %s; create only the trusts that you recognize again; to see them, run: cpctl trust list --from %s -o wide",
			tense("has dropped", "would drop"), output.Plural(n, "trust"), store.ShellWord(file))
	}

	var autoremove mutation.Autoremove
	if archive.Image.System(applier.AutoremovePath, &autoremove) {
		e.Note("lost members %s removed automatically; to enable that again, start the node, and run: "+
			"cpctl --data-dir %s cluster autoremove --after %s --min-voters %d",
			tense("are no longer", "would no longer be"), store.ShellWord(dir), store.ShellWord(autoremove.After.String()), autoremove.MinVoters)
	}

	e.Note("%s the servers that read the files of the old members: they %s no more revocations, and %s",
		tense("stop", "you would have to stop"), tense("get", "would get"), tense("--wait-all no longer covers them", "--wait-all would no longer cover them"))
	// The archive cannot tell whether there are any, because a mirror may be newer.
	e.Note("if you have mirrors or gates, they %s no revocations from the new cluster until each has a new token or trust, and an empty --data-dir and --files-dir",
		tense("get", "would get"))
}

func countTrusts(img *store.Image) int { return len(slices.Collect(img.Scan(applier.TrustsPrefix))) }

// hasLogin reports whether people can log in to any tenant.
func hasLogin(img *store.Image) bool {
	for doc := range img.Trial().Tenants().List() {
		if doc.Head.(*store.Tenant).Login != nil {
			return true
		}
	}
	return false
}
