package certs

import (
	"time"

	"github.com/cpctl/cpctl/internal/limit"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/node/internal/core"
	"github.com/cpctl/cpctl/pkg/node/internal/records"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// MinTTL is the shortest life of a certificate. It leaves a renewal the time that an
// election may take.
const MinTTL = 5 * time.Second

// Issuer signs certificates, keeps tokens, and replaces the authority of the cluster,
// while this node leads.
type Issuer struct {
	Options
	holder *Holder

	renewals core.SlowMutex // one renewal of a person at a time: they are counted
	rollover core.SlowMutex // one step of a roll-over of the authority at a time
	failures limit.Once     // what was logged of a roll-over that failed
}

func NewIssuer(o Options, h *Holder) *Issuer {
	return &Issuer{Options: o, holder: h}
}

// sign certifies the key of a request as that of an identity. It returns the certificate, and the record
// that has to be written before the certificate is handed out.
func (i *Issuer) sign(csr []byte, id pki.Identity) (*cluster.Enrolment, mutation.Certificate, error) {
	img := i.Node.Image()
	ca, err := records.Authority(img, i.ClusterKeys())
	if err != nil {
		return nil, mutation.Certificate{}, err
	}

	now := i.Clock()
	certPEM, serial, err := ca.Sign(csr, id, i.TTL, now)
	if err != nil {
		return nil, mutation.Certificate{}, err
	}

	_, ends, err := pki.Credentials{CertPEM: certPEM}.Term()
	if err != nil {
		return nil, mutation.Certificate{}, err
	}

	f := records.Found(img)
	e := &cluster.Enrolment{
		ClusterID:  id.ClusterID,
		Generation: id.Generation,
		CertPEM:    certPEM,
		CAPEM:      []byte(f.Bundle()),
	}
	record := mutation.Certificate{
		Serial:    serial,
		Role:      string(id.Role),
		Name:      id.Name,
		NodeID:    id.NodeID,
		Tenant:    id.Tenant,
		NotAfter:  store.TimeOf(ends),
		IssuedAt:  store.TimeOf(now),
		Authority: ca.ID(),
	}
	return e, record, nil
}
