package certs

import (
	"context"
	"encoding/hex"
	"strings"
	"time"

	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/internal/node/core"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// maxTokenLife limits the lifetime of a token. An older token is likely a forgotten credential.
const maxTokenLife = 7 * 24 * time.Hour

// maxRegistrarLife limits the lifetime of a registrar token, which is reusable.
const maxRegistrarLife = 366 * 24 * time.Hour

// maxBoundName limits a name together with its owner, because it becomes a certificate's common name.
const maxBoundName = 64

// CreateToken records a new join, login, registrar or mirror token.
func (i *Issuer) CreateToken(ctx context.Context, req cluster.TokenRequest, by access.Actor) (*cluster.TokenAnswer, error) {
	if err := core.MayDo(ctx, i.Node, by, access.Tokens, ""); err != nil {
		return nil, err
	}
	if err := access.Check(by, access.Grant, ""); err != nil {
		return nil, err
	}
	if err := checkToken(req); err != nil {
		return nil, err
	}
	if err := i.CheckSigning(); err != nil {
		return nil, err
	}

	create := i.createRoleToken
	if req.Mirror != nil {
		create = i.createMirrorToken
	}
	return create(ctx, req, by)
}

// createRoleToken records a token that is not for a mirror.
func (i *Issuer) createRoleToken(ctx context.Context, req cluster.TokenRequest, by access.Actor) (*cluster.TokenAnswer, error) {
	if _, owner, bound := strings.Cut(req.Name, access.OwnerSeparator); bound {
		if err := CheckTeamIssuers(i.Node.Image(), owner); err != nil {
			return nil, err
		}
		req.Role = string(access.Reader) // a node that ignores the owner must not see an operator
	}
	return i.changeToken(ctx, req.ID, by, mutation.SysToken, mutation.Token{
		ID:        req.ID,
		Hash:      req.Hash,
		Role:      req.Role,
		Name:      req.Name,
		Tenant:    req.Tenant,
		ExpiresAt: i.Now().Add(req.TTL),
	})
}

// RevokeToken revokes a mirror token, or any other token that is unused.
func (i *Issuer) RevokeToken(ctx context.Context, id string, by access.Actor) (*cluster.TokenAnswer, error) {
	if err := core.MayDo(ctx, i.Node, by, access.Tokens, ""); err != nil {
		return nil, err
	}
	if !pki.TokenID(id) {
		return nil, store.Errorf(store.CodeInvalid, "invalid token ID %q", id).WithHint("see: cpctl token list")
	}
	return i.changeToken(ctx, id, by, mutation.SysTokenRevoke, mutation.TokenRevoke{ID: id})
}

// changeToken proposes a change of a token, and returns its record.
func (i *Issuer) changeToken(ctx context.Context, id string, by access.Actor, kind mutation.Kind, change any) (*cluster.TokenAnswer, error) {
	index, err := core.CommitSystemMutation(ctx, i.Node, by.String(), kind, change)
	if err != nil {
		return nil, err
	}

	img := i.Node.Image()
	if a := mirrorTokenAnswer(img, id, index); a != nil {
		return a, nil
	}
	f := clusterinfo.ClusterInfo(img)
	a := &cluster.TokenAnswer{Index: index, CA: f.CA}
	if !img.System(applier.TokenPath(id), &a.Record) || f.ClusterID == "" {
		return nil, store.Errorf(store.CodeConflict, "token %s was deleted in the meantime", id)
	}
	return a, nil
}

// checkToken validates a token request. User names follow the same rules as node names, because
// they appear unescaped in messages and logs.
func checkToken(req cluster.TokenRequest) error {
	hash, err := hex.DecodeString(req.Hash)
	if !pki.TokenID(req.ID) || err != nil || len(hash) != 32 || hex.EncodeToString(hash) != req.Hash {
		return store.Errorf(store.CodeInvalid, "a token's ID must have 16 hex digits, and its hash must have 64 hex digits")
	}

	if access.Role(req.Role).Mirrors() {
		if err := clusterinfo.CheckName(req.Role+" name", req.Name); err != nil {
			return err
		}
		return CheckMirrorScope(req)
	}
	if req.Mirror != nil {
		return store.Errorf(store.CodeInvalid, "only a mirror or a gate can have a list of tenants, and only a mirror can receive signing keys")
	}

	// For any other token, the check of the name below rejects the separator.
	mayHaveOwner := access.Role(req.Role) == access.Operator && req.Tenant == ""
	if name, owner, bound := strings.Cut(req.Name, access.OwnerSeparator); bound && mayHaveOwner {
		if err := store.CheckOwner(owner); err != nil {
			return err
		}
		if len(req.Name) > maxBoundName {
			return store.Errorf(store.CodeInvalid, "the name and the owner must have fewer than %d characters together", maxBoundName)
		}
		req.Name = name
	}

	most := maxTokenLife
	switch role := access.Role(req.Role); role {
	case access.Node, access.Admin, access.Backup:
		if req.Tenant != "" {
			return store.Errorf(store.CodeInvalid, "role %s cannot be bound to a tenant", role).WithHint("omit --tenant, or use the role operator, reader, verifier or auditor")
		}
	case access.Operator, access.Reader, access.Verifier, access.Auditor:
	case access.Registrar:
		if req.Tenant == "" {
			return store.Errorf(store.CodeInvalid, "role registrar requires a tenant").WithHint("use -t SLUG")
		}
		most = maxRegistrarLife
	default:
		return store.Errorf(store.CodeInvalid, "unknown role %q", req.Role).WithHint("the roles are node, admin, operator, verifier, reader, backup, auditor, registrar, mirror and gate; see: cpctl help roles")
	}

	if err := clusterinfo.CheckName(req.Role+" name", req.Name); err != nil {
		return err
	}

	ttl := time.Duration(req.TTL)
	if ttl <= 0 || ttl > most {
		return store.Errorf(store.CodeInvalid, "--ttl must be greater than 0 and at most %s, not %s", store.Duration(most), time.Duration(req.TTL))
	}
	return nil
}
