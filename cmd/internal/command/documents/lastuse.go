package documents

import (
	"bytes"
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/listing"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/cmd/internal/reading"
	"github.com/cpctl/cpctl/internal/activity/usage"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

// recentUse is how long after a secret's last reported use "client secret revoke" warns.
const recentUse = 24 * time.Hour

// lastUseColumn returns the column for items that have the fields of [reading.LastUse].
func lastUseColumn(shown listing.Tables) listing.Column {
	return listing.Column{Title: "LAST REPORTED USE", Field: lastUseField, Shown: shown, Format: formatLastUse}
}

const lastUseField = "last_reported_use"

func formatLastUse(item json.RawMessage, when func(store.Time) string) string {
	var use reading.LastUse
	_ = json.Unmarshal(item, &use) // without the fields, the use is unknown
	switch {
	case use.Time != 0:
		return when(use.Time)
	case use.Since != 0:
		return "none since " + use.Since.Std().Format(time.RFC3339)
	}
	return "unknown"
}

// noteLastReport prints how recent the tenant's reports are, because "none since" says
// nothing about the time after the last one.
func noteLastReport(e *cli.Env, tenant string, arrived store.Time) {
	isTable := e.PrintsTable()
	if isTable && arrived != 0 {
		e.Note("usage for tenant %s was last reported %s ago", tenant, output.Span(max(e.CurrentTime().Sub(arrived.Std()), 0)))
	}
}

// arrangeWithLastUse filters and sorts clients after adding the fields of [reading.LastUse] to their
// documents. Only tables keep those fields, because JSON and YAML output must remain valid input for apply.
func arrangeWithLastUse(e *cli.Env, uses reading.Usage, clients []reading.Listed, arrange *reading.ListFlags) ([]reading.Listed, error) {
	original := map[string]json.RawMessage{}
	for i, c := range clients {
		var client clientSecrets
		if err := json.Unmarshal(c.Document, &client); err != nil {
			return nil, err
		}
		use, _ := json.Marshal(uses.Client(client.Tenant, client.UID, client.CreatedAt)) // it has only times
		_, fields, _ := bytes.Cut(c.Document, []byte("{"))
		original[c.Name], clients[i].Document = c.Document, slices.Concat(use[:len(use)-1], []byte(","), fields)
	}

	sorted, err := arrange.FilterAndSort(e, clients)
	if !e.PrintsTable() {
		for i := range sorted {
			sorted[i].Document = original[sorted[i].Name]
		}
	}
	return sorted, err
}

// warnIfInUse prints a warning if a secret that is about to be revoked was used recently. Errors are
// left for the revocation to report.
func warnIfInUse(ctx context.Context, e *cli.Env, c cli.Cluster, ref store.Ref, secretID string) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second) // a warning must not hold up a revocation
	defer cancel()
	uses, _ := c.Usage(ctx, cluster.UsageRequest{Tenant: ref.Tenant, ClientID: ref.Name})
	for _, u := range uses {
		if age := max(e.CurrentTime().Sub(u.Time.Std()), 0); u.SecretID == secretID && u.ClientID != "" && age < recentUse {
			cli.Warn(e, cli.UnlessQuiet, "the last reported use of secret %s was %s ago; applications that still use it will fail", secretID, output.Span(age))
		}
	}
}

// stillUsed returns the client's retiring secrets that an application probably still needs.
func (c *clientSecrets) stillUsed(uses reading.Usage, now store.Time) (secrets []listedSecret) {
	rotation := usage.Rotation{UpdatedAt: c.UpdatedAt}
	for _, s := range c.Secrets {
		rotation.Secrets = append(rotation.Secrets, store.Secret{ID: s.ID, State: s.State, CreatedAt: s.CreatedAt, ExpiresAt: s.ExpiresAt})
	}
	for _, s := range c.Secrets {
		if last := uses.Secret(c.Tenant, c.UID, s.ID, s.CreatedAt); rotation.StillUsed(s.ID, last.Time, now) {
			s.Tenant, s.ClientID = c.Tenant, c.ClientID
			secrets = append(secrets, listedSecret{s, last})
		}
	}
	return secrets
}

// warnOfExpiry names the retiring secrets that are still used, even with --quiet, and says what to do.
func warnOfExpiry(e *cli.Env, stillUsed []listedSecret) {
	if len(stillUsed) == 0 {
		return
	}
	now := e.CurrentTime()
	for _, s := range stillUsed {
		cli.Warn(e, cli.EvenIfQuiet, "secret %s of client/%s/%s expires in %s, but was used %s ago",
			s.ID, s.Tenant, s.ClientID, output.Span(s.ExpiresAt.Std().Sub(now)), output.Span(max(now.Sub(s.Time.Std()), 0)))
	}
	first := stillUsed[0]
	e.Note("deploy the new secret before the expiry, and then revoke the old one, as in: cpctl client secret revoke %s %s -t %s",
		store.ShellWord(first.ClientID), store.ShellWord(first.ID), store.ShellWord(first.Tenant))
	e.Note("only if the new secret is deployed nowhere and the old one has not leaked, revoke the new one before the expiry, and rotate again")
}
