package state

import (
	"regexp"

	"github.com/quorate/quorate/regions/roster"
)

// Region holds the settings with which a database became a region of a multi-region database. Only
// the servers track the other regions and which one is primary, because that must work while a
// manager is down, and the managers of different clusters share no state.
type Region struct {
	Name   string `json:"name"`         // "" if the database does not use regions
	Of     string `json:"of,omitempty"` // HOST:PORT of the region that it joined as a secondary
	Secret string `json:"secret"`
	// Open says that the owner has explicitly asked for no client password, so unauthenticated
	// clients may write even if the primary region has one. If an older manager drops the field,
	// their writes are refused.
	Open bool `json:"open,omitempty"`
}

// sameAs reports whether both describe the same region.
func (r Region) sameAs(other Region) bool {
	other.Open = r.Open
	return r == other
}

// ReleaseFrom07 reports whether a release of the server is 0.7.0 or later, and so knows the
// directive quorate-region-open.
func ReleaseFrom07(release string) bool { return releaseFrom(release, 7) }

// ReleaseFrom09 reports whether a release of the server is 0.9.0 or later, and so knows the
// directive quorate-memory-limit.
func ReleaseFrom09(release string) bool { return releaseFrom(release, 9) }

// The secret and the address are restricted because they are written to configuration files.
var (
	regionSecret  = regexp.MustCompile(`^[A-Za-z0-9+/=_.-]{16,256}$`)
	regionAddress = regexp.MustCompile(`^[][A-Za-z0-9:._-]+:[0-9]{1,5}$`)
)

func (w *Wanted) checkRegion() *Problem {
	r := w.Region
	if r == (Region{}) {
		return nil
	}
	if err := roster.CheckName(r.Name); err != nil {
		return Invalid("invalid_param", "region: %v", err)
	}
	switch {
	case w.Cluster:
		return Invalid("invalid_param", "region: not supported with oss_cluster. A database without oss_cluster can have just as many shards")
	case r.Of != "" && (roster.CheckAddr(r.Of) != nil || !regionAddress.MatchString(r.Of)):
		return Invalid("invalid_param", "replica_sources: invalid address %.80q: expected HOST:PORT", r.Of)
	case !regionSecret.MatchString(r.Secret):
		return Invalid("invalid_param", "replica_sources: the password must be the other region's secret; get it there with POST /v1/bdbs/{uid}/regions/secret")
	}
	return nil
}

// TakesRegion checks whether a database that runs release may change its region settings from was
// to is. For a new database, was is nil.
func (s *State) TakesRegion(release string, was *Region, is Region) *Problem {
	switch {
	case was == nil && is == Region{}, was != nil && was.sameAs(is):
		return nil
	case was != nil && was.Name != "":
		return Invalid("invalid_param", "region and replica_sources cannot be changed: use the region action promote to make this region the primary, or leave to end replication")
	case was != nil && is.Of != "":
		return Invalid("invalid_param", "replica_sources: can only be set when a database is created, because a secondary region must start empty")
	case s.Format < Witnesses:
		return Invalid("invalid_param", "region: some machines run a manager that does not support regions; upgrade them first")
	case !ReleaseFrom06(release):
		return Invalid("invalid_param", "region: the database's release does not support regions; upgrade it first")
	}
	return nil
}
