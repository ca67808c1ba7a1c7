package prepare

import (
	"encoding/json"
	"fmt"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// digestOf returns the digest that identifies retries of a request. It covers the requested change
// but nothing that varies between attempts. The digest is keyed, because it is stored on every node
// and the request may contain an imported secret.
func digestOf(req *mutation.Request, key pki.RequestKey) store.RequestDigest {
	asked := *req
	asked.ID = ""
	asked.AgeUS = 0
	asked.NoTime = false
	asked.Seed = nil
	asked.SeedKey = ""
	asked.DryRun = false
	asked.Again = false
	asked.Differ = false
	asked.Safe = false // a retry may come from a newer client than the first attempt
	asked.IfUID = ""   // the first attempt may have reached an older leader

	b, err := json.Marshal(&asked)
	if err != nil { // invalid JSON is rejected later, but different patches still need different digests
		b = fmt.Appendf(nil, "%s %s %s %s", req.Op, req.Tenant, req.Name, string(req.Patch))
	}
	return key.Write(b)
}
