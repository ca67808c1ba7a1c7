package clusterkeys

import (
	"fmt"

	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/internal/node/propose"
	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// openedRequestKey caches the decrypted request key with the document that it came from.
type openedRequestKey struct {
	doc *store.Doc
	key pki.RequestKey
}

// RequestKey returns the key for request digests. It survives cluster key rotations, so that a
// retry after a rotation is still recognized.
func (k *Keys) RequestKey(img *store.Image) (pki.RequestKey, error) {
	doc := img.Get(applier.ClusterPath)
	opened := k.requestKey.Load()
	if opened != nil && opened.doc == doc {
		return opened.key, nil
	}

	key, err := k.openRequestKey(img)
	if err != nil {
		return pki.RequestKey{}, err
	}

	k.requestKey.Store(&openedRequestKey{doc, key})
	return key, nil
}

func (k *Keys) openRequestKey(img *store.Image) (pki.RequestKey, error) {
	var none pki.RequestKey
	found := clusterinfo.ClusterInfo(img)
	if found.ClusterID == "" {
		return none, propose.NotProposed("the cluster is not initialized yet")
	}

	// A cluster created by an early version stores no request key until its first rotation. Until
	// then, the key is derived from the cluster key.
	if found.RequestKey == nil {
		sealingKey, err := k.SealingKey(img)
		if err != nil {
			return none, err
		}
		return sealingKey.RequestKey(), nil
	}

	plain, err := k.Ring().Open(*found.RequestKey, clusterinfo.RequestKeyLabel, found.ClusterID)
	if err != nil && k.Missing(img) {
		return none, propose.NotProposed(fmt.Sprintf("node %s does not have the cluster key %s yet", k.node.Name(), found.KeyID))
	}
	if err != nil {
		return none, fmt.Errorf("decrypt the request key: %w", err)
	}
	defer clear(plain)
	return pki.ParseRequestKey(plain)
}

// sealRequestKey returns the encrypted request key, or nil if the cluster already stores it.
func (k *Keys) sealRequestKey(img *store.Image, under pki.ClusterKey) (*store.Sealed, error) {
	found := clusterinfo.ClusterInfo(img)
	if found.RequestKey != nil {
		return nil, nil
	}

	key, err := k.RequestKey(img)
	if err != nil {
		return nil, err
	}

	sealed, err := under.Seal(key[:], clusterinfo.RequestKeyLabel, found.ClusterID)
	return &sealed, err
}
