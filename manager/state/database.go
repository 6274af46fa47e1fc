package state

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"regexp"
	"slices"
	"time"
)

// System is the ID of the system database, which stores the State and has a member on every
// machine.
const System = 0

// Databases use client ports from FirstPort to LastPort, unless they were adopted. Members connect
// to each other on the client port plus LinkPorts.
const (
	FirstPort = 10000
	LastPort  = 19999
	LinkPorts = 10000
)

// Status is a database's lifecycle phase.
type Status string

// The statuses, named as in Redis Enterprise.
const (
	Pending  Status = "pending"               // it is being created
	Active   Status = "active"                // it matches the desired state
	Changing Status = "active-change-pending" // clients are served while it is changed
	Deleting Status = "delete-pending"
	Failed   Status = "creation-failed"
	// Recovering means that a majority of the members is permanently lost, and a survivor is
	// preparing to continue alone.
	Recovering Status = "recovery"
)

// Database is a managed Quorate server with its own port, and members on one or more machines.
type Database struct {
	ID      int       `json:"id"`
	Created time.Time `json:"created"`
	Changed time.Time `json:"changed"`
	Status  Status    `json:"status"`
	// Action is the ID of the latest action. Reason explains why it is unfinished or has failed.
	Action string `json:"action,omitempty"`
	Reason string `json:"reason,omitempty"`

	Wanted  Wanted    `json:"wanted"`
	Members []*Member `json:"members"`
	// Lead is the target machine of a requested leadership transfer, or 0 if none is pending. The
	// transfer is abandoned at LeadUntil.
	Lead      int       `json:"lead,omitempty"`
	LeadUntil time.Time `json:"lead_until,omitzero"`
	// WitnessOn is the machine that should get the witness because a user moved its replica away,
	// or 0 if no such move is pending.
	WitnessOn int `json:"witness_on,omitempty"`
	// Release is the server release that the members run, named like its directory on each machine.
	Release string `json:"release,omitempty"`
	// Secret authenticates the members to each other.
	Secret string `json:"secret"`
	// Adoption is set while the database takes over a manually deployed server.
	Adoption *Adoption `json:"adoption,omitempty"`
	// Rights is the version of the ACL restrictions applied to its users: see machine/acl_rules.go.
	Rights int `json:"rights,omitempty"`
	// Clients are the users that exist only in this database. Gone lists the users that have lost
	// access, but may not have been deleted from its servers yet.
	Clients []*Client `json:"clients,omitempty"`
	Gone    []string  `json:"gone,omitempty"`
	// Loss describes the data loss of the latest recovery, or is nil if there was no recovery.
	Loss *Loss `json:"loss,omitempty"`
	// UsersProblem explains why some users cannot connect, in words that follow the database's name.
	// It needs no format level: if an older manager drops it, the leading manager writes it again.
	UsersProblem string `json:"users_problem,omitempty"`
}

// Wanted is the desired configuration of a database.
type Wanted struct {
	Name       string `json:"name"`
	Port       int    `json:"port"`
	AnyPort    bool   `json:"any_port,omitempty"` // the cluster chose Port
	Adopted    bool   `json:"adopted,omitempty"`  // Port is inherited and may be outside the range
	Size       int64  `json:"size"`               // bytes, including one replica; 0: no limit
	Replicated bool   `json:"copies"`             // it survives the loss of one machine
	Witness    bool   `json:"witness,omitempty"`  // prefer a witness: see Database.Witnessed
	Shards     int    `json:"shards"`             // 0, only before creation: choose automatically
	Dense      bool   `json:"dense,omitempty"`    // keep all primaries on one machine
	Zones      bool   `json:"zones"`              // replicas must be in different zones
	Cluster    bool   `json:"cluster"`            // clients speak the cluster protocol
	Eviction   string `json:"eviction"`
	// Sync is the fsync policy: always (before a write is acknowledged), everysec or no.
	Sync string `json:"sync"`
	Save []Save `json:"save,omitempty"` // when each member also writes an RDB file
	// Passwords are the default user's, as hexadecimal SHA-256 hashes. If empty, none is required.
	Passwords []string `json:"passwords,omitempty"`
	Closed    bool     `json:"closed,omitempty"` // the default user is disabled
	Clients   int      `json:"clients"`          // maxclients per member; 0: the server's default
	// TLS requires clients to use TLS. If Certificates (PEM) is not empty, a client must present
	// one of them, or a certificate issued by one of them.
	TLS          bool     `json:"tls,omitempty"`
	Certificates []string `json:"certificates,omitempty"`
	// Shown is the server certificate. If nil, each machine uses one signed by the cluster's CA.
	Shown *Identity `json:"shown,omitempty"`
	Tags  []Tag     `json:"tags,omitempty"`
	// Grants assign ACLs to roles. Other roles have no access, except through Role.AllDatabases.
	Grants []Grant `json:"grants,omitempty"`
	// AuditLogins records successful logins in audit.log, in addition to failed ones.
	AuditLogins bool `json:"audit_logins,omitempty"`
	// Region is set if the database is replicated across regions.
	Region Region `json:"region,omitzero"`
	// Hashing holds the expressions of a custom hashing policy. It does not affect placement.
	Hashing []string `json:"hashing,omitempty"`
	// Directives are values for CONFIG SET that have not been applied yet. They are applied once and
	// then removed, because clients may change the same directives.
	Directives map[string]string `json:"directives,omitempty"`
}

// Memory returns the limit for the data set in bytes. As in Redis Enterprise, Size includes one
// replica.
func (w *Wanted) Memory() int64 {
	if w.Replicated {
		return w.Size / 2
	}
	return w.Size
}

// Save is a save point, as in the Redis directive "save".
type Save struct {
	Seconds int `json:"secs"`
	Writes  int `json:"writes"`
}

// Tag is a user-defined label.
type Tag struct {
	Key   string `json:"key"`
	Value string `json:"value"`
}

// MemberOn returns the member on a machine, nil if it has none.
func (d *Database) MemberOn(machine int) *Member {
	i := slices.IndexFunc(d.Members, func(m *Member) bool { return m.Machine == machine })
	if i < 0 {
		return nil
	}
	return d.Members[i]
}

// AskedFirst returns the members in the order in which to query them: full replicas, then
// witnesses, then leaving members. A removed member may never learn of its removal, and would keep
// reporting an outdated view of the database.
func (d *Database) AskedFirst() []*Member {
	rank := func(m *Member) int {
		switch {
		case m.Leaving:
			return 2
		case m.Witness:
			return 1
		}
		return 0
	}
	return slices.SortedStableFunc(slices.Values(d.Members), func(a, b *Member) int { return rank(a) - rank(b) })
}

// RunsOn returns the member whose server should be running on a machine, or nil.
func (d *Database) RunsOn(machine int) *Member {
	m := d.MemberOn(machine)
	if m == nil || m.Empty || d.Status == Deleting {
		return nil
	}
	return m
}

// ServerName returns the name of a member's server on its machine.
func ServerName(database int, member *Member) string {
	kind := "database"
	if database == System {
		kind = "system"
	}
	return fmt.Sprintf("%s-%d-%d", kind, database, member.ID)
}

// Problem is an error that explains why a request was refused. Code is its machine-readable form.
type Problem struct {
	Code string
	Text string
	// Busy marks a conflict with the current state, so the same request may succeed later. Missing
	// means that the requested object does not exist.
	Busy, Missing bool
}

func (p *Problem) Error() string { return p.Text }

// Invalid returns the Problem for an invalid request.
func Invalid(code, format string, args ...any) *Problem {
	return &Problem{Code: code, Text: fmt.Sprintf(format, args...)}
}

var databaseName = regexp.MustCompile(`^[A-Za-z0-9]([A-Za-z0-9-]{0,61}[A-Za-z0-9])?$`)

// Evictions lists the supported eviction policies.
var Evictions = []string{"noeviction", "allkeys-lru", "allkeys-lfu", "allkeys-random", "volatile-lru", "volatile-lfu", "volatile-random", "volatile-ttl"}

// MaxShards is how many shards a database can have.
const MaxShards = 64

// minMemory is the smallest useful memory limit, in bytes.
const minMemory = 1 << 20

// Check validates the configuration. Package place checks whether the cluster has capacity for it.
func (w *Wanted) Check() *Problem { return w.CheckChange(&Wanted{}) }

// CheckChange is Check for a configuration that replaces was. It accepts the client certificates of
// was even if they have expired, so that they do not block unrelated changes.
func (w *Wanted) CheckChange(was *Wanted) *Problem {
	if problem := w.checkTLS(was); problem != nil {
		return problem
	}
	if problem := w.checkRegion(); problem != nil {
		return problem
	}
	if problem := CheckPort(w.Port, w.Adopted); w.Name != "" && problem != nil {
		return problem
	}
	keys := map[string]bool{}
	for _, t := range w.Tags {
		if t.Key == "" || len(t.Key) > 63 || len(t.Value) > 255 || keys[t.Key] {
			return Invalid("invalid_bdb_tags", "tags: keys must be unique and 1 to 63 bytes long, and values at most 255 bytes")
		}
		keys[t.Key] = true
	}
	for _, p := range w.Save {
		if p.Seconds < 1 || p.Writes < 1 || len(w.Save) > 10 {
			return Invalid("invalid_data_persistence", "snapshot_policy: at most 10 entries are allowed, each with secs and writes of at least 1")
		}
	}
	switch {
	case w.Name == "":
		return Invalid("missing_db_name", "name is required")
	case !databaseName.MatchString(w.Name):
		return Invalid("invalid_db_name", "name: %.80q must consist of 1 to 63 letters, digits and hyphens, and begin and end with a letter or digit", w.Name)
	case w.Size < 0 || w.Size > 0 && w.Memory() < minMemory:
		least := "1MB"
		if w.Replicated {
			least = "2MB, because only half of it holds data when replication is on"
		}
		return Invalid("missing_memory_size", "memory_size: %d bytes is too small: a database needs at least %s. Use 0 for no limit", w.Size, least)
	case w.Shards < 0 || w.Shards > MaxShards:
		return Invalid("invalid_sharding", "shards_count: %d must be between 1 and %d", w.Shards, MaxShards)
	case w.Cluster && len(w.Hashing) > 0:
		return Invalid("invalid_sharding", "shard_key_regex: a custom hashing policy cannot be combined with oss_cluster, whose clients compute hash slots themselves; use {tags} in key names")
	case w.Zones && !w.Replicated:
		return Invalid("not_rack_aware", "rack_aware: requires replication, because a single replica cannot span zones")
	case !slices.Contains(Evictions, w.Eviction):
		return Invalid("eviction_policy_violation", "eviction_policy: %.40q must be one of %v", w.Eviction, Evictions)
	case !slices.Contains([]string{"always", "everysec", "no"}, w.Sync):
		return Invalid("invalid_data_persistence", "invalid fsync policy %.40q: expected always, everysec or no", w.Sync)
	case w.Clients < 0 || w.Clients > 1_000_000:
		return Invalid("invalid_max_connections", "max_connections: %d must be between 0 and 1000000", w.Clients)
	case len(w.Passwords) > 2:
		return Invalid("too_many_passwords", "at most two passwords are allowed, so that clients can rotate from one to the other: remove one first")
	}
	return nil
}

// maxCertificates limits Wanted.Certificates.
const maxCertificates = 100

func (w *Wanted) checkTLS(was *Wanted) *Problem {
	if len(w.Certificates) > 0 && !w.TLS {
		return Invalid("invalid_certificate", "client certificates require tls_mode \"enabled\"")
	}
	if len(w.Certificates) > maxCertificates {
		return Invalid("invalid_certificate", "too many client certificates: %d given, at most %d allowed", len(w.Certificates), maxCertificates)
	}
	for i, text := range w.Certificates {
		block, _ := pem.Decode([]byte(text))
		if block == nil || block.Type != "CERTIFICATE" {
			return Invalid("invalid_certificate", "client certificate %d is not a PEM certificate", i+1)
		}
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return Invalid("invalid_certificate", "client certificate %d: %v", i+1, err)
		}
		if time.Now().After(c.NotAfter) && !slices.Contains(was.Certificates, text) {
			return Invalid("certificate_expired", "client certificate %d expired on %s", i+1, c.NotAfter.UTC().Format(time.DateOnly))
		}
	}
	return nil
}
