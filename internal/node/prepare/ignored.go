package prepare

import (
	"encoding/json"
	"fmt"

	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/pkg/mutation"
)

// warnOfIgnored warns about the fields that Go programs are most likely to set for the wrong operation. They
// are not errors, because working programs send them.
func (r *PendingRequest) warnOfIgnored(c *Completion) {
	req := r.Request
	warn := func(field, advice string) {
		c.warnings = append(c.warnings, fmt.Sprintf("%s: %s ignores Request.%s: %s", c.Ref, req.Op, field, advice))
	}

	usesSecret := req.Op == mutation.OpClientCreate || req.Op == mutation.OpClientUpdate || req.Op == mutation.OpClientSecretRotate
	if req.Secret != nil && !usesSecret {
		warn("Secret", "to change a client's secret, use client.secret.rotate")
	}
	if !usesPatch(req.Op) && !isEmptyPatch(r.patch()) {
		warn("Patch", "only a create or an update takes one")
	}
	if c.Ref.Kind == kinds.Tenant && req.Tenant != "" && req.Tenant != c.Ref.Tenant {
		warn("Tenant", "Request.Name selects the tenant")
	}
}

func usesPatch(op mutation.Op) bool {
	switch op {
	case mutation.OpTenantCreate, mutation.OpClientCreate, mutation.OpScopeCreate,
		mutation.OpTenantUpdate, mutation.OpClientUpdate, mutation.OpScopeUpdate:
		return true
	}
	return false
}

// isEmptyPatch reports whether patch is null or an object without fields.
func isEmptyPatch(patch []byte) bool {
	var fields map[string]json.RawMessage
	return json.Unmarshal(patch, &fields) == nil && len(fields) == 0
}
