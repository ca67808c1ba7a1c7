package clitest

import (
	"context"
	"slices"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

func (f *Fake) CreateTrust(_ context.Context, t mutation.Trust) (*cluster.ChangedTrust, error) {
	record := mutation.TrustRecord{Trust: t, CreatedBy: "unix/0"}
	f.TrustRecords = append(f.TrustRecords, record)
	return &cluster.ChangedTrust{Index: 12, Trust: &record, Fingerprints: []string{"sha256:1f0c"}}, f.Fail
}

func (f *Fake) Trusts(_ context.Context, a cluster.TrustsRequest) (*cluster.TrustList, error) {
	items := slices.DeleteFunc(slices.Clone(f.TrustRecords), func(t mutation.TrustRecord) bool { return a.Name != "" && t.Name != a.Name })
	if a.Name != "" && len(items) == 0 {
		return nil, store.Errorf(store.CodeNotFound, "trust %q not found", a.Name)
	}
	return &cluster.TrustList{ReadInfo: cluster.ReadInfo{Index: 12, Node: "n1"}, Items: items, Fingerprints: []string{"sha256:1f0c"}}, f.Fail
}

func (f *Fake) DeleteTrust(_ context.Context, ref cluster.TrustRef) (*cluster.ChangedTrust, error) {
	f.TrustRecords = slices.DeleteFunc(f.TrustRecords, func(t mutation.TrustRecord) bool { return t.ID == ref.ID })
	return &cluster.ChangedTrust{Index: 12}, f.Fail
}

func (f *Fake) TestTrust(context.Context, cluster.TrustTestRequest) (*cluster.TrustTest, error) {
	return &f.TrustTest, f.Fail
}
