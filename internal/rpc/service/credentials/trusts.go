package credentials

import (
	"context"
	"strings"

	"github.com/cpctl/cpctl/internal/base/jsontree"
	"github.com/cpctl/cpctl/internal/rpc/local"
	"github.com/cpctl/cpctl/internal/rpc/wire"
	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
)

// ListTrusts returns one trust, or a page of all trusts.
func (s *Service) ListTrusts(ctx context.Context, by local.Caller, args cluster.TrustsRequest) (*cluster.TrustList, error) {
	img, info, err := s.ReadState(ctx, by.Actor, args.Read)
	if err != nil {
		return nil, err
	}
	var found mutation.Found
	img.System(applier.ClusterPath, &found)
	list := &cluster.TrustList{
		ReadInfo:     info,
		Items:        []mutation.TrustRecord{},
		Fingerprints: pki.FormatFingerprints(found.CA, found.NextCA),
	}

	if args.Name != "" {
		t := applier.ShownTrust(img, applier.TrustPath(args.Name))
		if t == nil {
			return nil, applier.UnknownTrust(args.Name)
		}
		list.Items = append(list.Items, *t)
		return list, nil
	}

	size := 0
	for doc := range img.ScanFrom(applier.TrustsPrefix, applier.TrustsPrefix+args.Continue) {
		t := applier.ShownTrust(img, doc.Path)
		if t == nil {
			continue
		}
		if size += jsontree.SentSize(t); size > wire.PageBytes && len(list.Items) > 0 {
			list.Continue = strings.TrimPrefix(doc.Path, applier.TrustsPrefix)
			break
		}
		list.Items = append(list.Items, *t)
	}
	return list, nil
}
