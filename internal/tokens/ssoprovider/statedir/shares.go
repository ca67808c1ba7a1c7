package statedir

import (
	"errors"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// shares keeps one tenant or service from filling the disk. It counts each new entry until it expires, even
// if it is deleted earlier. The file does not record owners, so the counts start at zero after a restart.
type shares struct {
	used     map[owner]int64           // in bytes
	expiring map[int64]map[owner]int64 // the same bytes, by the Unix minute in which they expire
	minute   int64                     // the first minute that is still counted
}

// An owner is a tenant, one of its services, or its revocations.
type owner struct {
	tenant, service string
	revocations     bool
}

const (
	// minServiceShare is how many bytes of opaque tokens a service may have on a small disk, which is about
	// 100,000 of them. On a larger one, it may have an eighth of the free space.
	minServiceShare = 32 << 20
	// fullDisk is the free space below which tenants have no shares, so that writes fail and [Store.Err] reports it.
	fullDisk = 1 << 20
)

var (
	errTenantShare  = errors.New("the tenant has used up its share of the free space in --state-dir")
	errServiceShare = errors.New("the client has too many unexpired opaque tokens in --state-dir; reuse them, or shorten its access_token_ttl")
)

func newShares() shares {
	return shares{used: map[owner]int64{}, expiring: map[int64]map[owner]int64{}, minute: time.Now().Unix() / 60}
}

// revocationPrefixes start the keys of the entries that end tokens or sessions.
var revocationPrefixes = []string{"revoked:", "userlogout:", "sessionlogout:", "last-logout/", "chain-logout/"}

// add counts a new entry, unless its owner has no space left. A tenant may have half as many bytes as are still
// free. bbolt's pages can be half empty, so that is up to half of the disk.
func (s *shares) add(w *write, free int64) error {
	// Revocations have their own share, so that a tenant that cannot gain access can still end it.
	isRevocation := slices.ContainsFunc(revocationPrefixes, func(prefix string) bool { return strings.HasPrefix(w.key, prefix) })
	tenant := owner{tenant: w.owner.tenant, revocations: isRevocation}
	owners := []owner{tenant}
	if w.owner.service != "" && strings.HasPrefix(w.key, "access:") {
		if s.used[w.owner] > max(minServiceShare, free/8) {
			return errServiceShare
		}
		owners = append(owners, w.owner)
	}
	if s.used[tenant] > free/2 && free > fullDisk {
		return errTenantShare
	}

	minute, size := max(w.until.Unix()/60, s.minute), int64(len(w.key)+headerSize+len(w.value))
	if s.expiring[minute] == nil {
		s.expiring[minute] = map[owner]int64{}
	}
	for _, o := range owners {
		s.used[o] += size
		s.expiring[minute][o] += size
	}
	return nil
}

// expire stops counting the entries that expired before the current minute.
func (s *shares) expire() {
	for now := time.Now().Unix() / 60; s.minute < now; s.minute++ {
		for o, size := range s.expiring[s.minute] {
			if s.used[o] -= size; s.used[o] == 0 {
				delete(s.used, o)
			}
		}
		delete(s.expiring, s.minute)
	}
}

// diskSpace returns the available bytes of a directory's file system, or 0 if they are unknown.
func diskSpace(dir string) int64 {
	var fs unix.Statfs_t
	unix.Statfs(dir, &fs)
	return int64(fs.Bavail) * int64(fs.Bsize)
}
