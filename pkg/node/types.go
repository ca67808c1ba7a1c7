package node

import (
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/node/internal/restore"
)

// These aliases keep the types of package cluster available under their original names.
//
//go:fix inline
type (
	Member          = cluster.Member
	Progress        = cluster.Progress
	SelfCheck       = cluster.SelfCheck
	Fault           = cluster.Fault
	Drift           = cluster.Drift
	AdmitRequest    = cluster.AdmitRequest
	Promotion       = cluster.Promotion
	Removal         = cluster.Removal
	TransferRequest = cluster.TransferRequest
	Transferred     = cluster.Transferred
	EnrolRequest    = cluster.EnrolRequest
	Enrolment       = cluster.Enrolment
	RotateRequest   = cluster.RotateRequest
	Authorities     = cluster.Authorities
	TokenRequest    = cluster.TokenRequest
	TokenAnswer     = cluster.TokenAnswer
	Rekeyed         = cluster.Rekeyed
	Restored        = cluster.Restored
)

// RestoreRequest holds the options of a restore. The archive is passed separately.
type RestoreRequest = restore.Request
