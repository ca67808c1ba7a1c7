package api

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/plan"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/pkg/store"
)

// The manual quotes this file, and TestSignUpFollowsTheManual runs it.

// customer is a row of the backend's database. Key is a UUIDv7.
type customer struct{ ID, Slug, Key, Secret string }

// signUp creates a customer's tenant, and waits until every connected server can issue its tokens.
func signUp(ctx context.Context, client *rpc.Client, c customer) error {
	tenant, err := json.Marshal(map[string]any{
		"issuer":     "https://id.example/" + c.Slug,
		"key_policy": map[string]any{"auto_rotate": true, "alg": "ES256"},
	})
	if err != nil {
		return err
	}
	_, err = client.Create(ctx, []plan.Wanted{
		{Kind: "tenant", Tenant: c.Slug, Manifest: tenant},
		{Kind: "client", Tenant: c.Slug, Name: "api", Secret: &c.Secret, Manifest: []byte(`{"grant_types": ["client_credentials"]}`)},
	}, cluster.ApplyRequest{RequestID: c.Key, Owner: "signup/" + c.ID})

	// Only the owner shows whether this attempt or an earlier one has created the tenant.
	if _, lookupErr := tenantOf(ctx, client, c); lookupErr != nil {
		return errors.Join(err, lookupErr)
	}
	return client.WaitForTenant(ctx, c.Slug)
}

var errNoTenant = errors.New("the customer has no tenant")

// tenantOf returns a customer's tenant. It returns errNoTenant if the slug is free, or is somebody else's.
func tenantOf(ctx context.Context, client *rpc.Client, c customer) (*store.Tenant, error) {
	found, err := client.Get(ctx, cluster.GetRequest{Kind: "tenant", Name: c.Slug})
	if errors.Is(err, store.ErrNotFound) {
		return nil, errNoTenant
	} else if err != nil {
		return nil, err
	}
	var tenant store.Tenant
	if err := json.Unmarshal(found.Document, &tenant); err != nil {
		return nil, err
	}
	if tenant.Applied == nil || tenant.Applied.Owner != "signup/"+c.ID {
		return nil, errNoTenant
	}
	return &tenant, nil
}

// changeTenant sends a request for a customer's tenant.
func changeTenant(ctx context.Context, client *rpc.Client, c customer, req mutation.Request) error {
	tenant, err := tenantOf(ctx, client, c)
	if err != nil {
		return err
	}
	req.Name, req.IfUID, req.IfRevision = c.Slug, tenant.UID, &tenant.Revision
	_, err = client.Write(ctx, &req)
	return err
}

// awaitChanges waits until every server has all changes to the tenants so far, or until ctx is done.
func awaitChanges(ctx context.Context, client *rpc.Client, slugs ...string) error {
	for {
		_, err := client.Wait(ctx, cluster.WaitRequest{Tenants: slugs})
		if !errors.Is(err, store.ErrUnavailable) || ctx.Err() != nil {
			return err
		}
		time.Sleep(time.Second)
	}
}

var (
	suspend  = mutation.Request{Op: mutation.OpTenantUpdate, Patch: []byte(`{"state": "suspended"}`)}
	resume   = mutation.Request{Op: mutation.OpTenantUpdate, Patch: []byte(`{"state": "active"}`)}
	offboard = mutation.Request{Op: mutation.OpTenantDelete}
)
