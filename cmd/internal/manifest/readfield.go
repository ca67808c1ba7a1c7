package manifest

import (
	"encoding/json"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/output"
)

// ReadField decodes a field of the manifest in a file of a [Tree] into value. It leaves value as it is if the file or
// the field is missing or invalid.
func ReadField(path, kind, field string, value any) {
	text, _ := cli.ReadExisting(path, MaxTreeFile)
	if doc := readOld(path, text, kind); doc != nil {
		members, _ := output.Members(doc.JSON)
		if raw, found := output.Lookup(members, field); found {
			_ = json.Unmarshal(raw, value) // it decodes all that has the right type
		}
	}
}
