package state

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"regexp"
	"slices"
	"time"
)

// System is the number of the database that holds this state. Every machine has a member of it.
const System = 0

// Ports of databases, when the cluster chooses one; and how much higher the port is by which their members are linked.
const (
	FirstPort = 10000
	LastPort  = 19999
	LinkPorts = 10000
)

// Status is how far a database is with what is wanted.
type Status string

// The statuses, with the words of Redis Enterprise.
const (
	Pending  Status = "pending"               // it is being created
	Active   Status = "active"                // it is as it is wanted
	Changing Status = "active-change-pending" // clients are served while it is changed
	Deleting Status = "delete-pending"
	Failed   Status = "creation-failed"
	// Recovering: most of its members are gone for good, and one makes itself ready to go on alone.
	Recovering Status = "recovery"
)

// Database is a service with a port of its own, on one machine or several.
type Database struct {
	ID      int       `json:"id"`
	Created time.Time `json:"created"`
	Changed time.Time `json:"changed"`
	Status  Status    `json:"status"`
	// Action identifies the last change, and Reason says why it isn't done yet or has failed.
	Action string `json:"action,omitempty"`
	Reason string `json:"reason,omitempty"`

	Wanted  Wanted    `json:"wanted"`
	Members []*Member `json:"members"`
	// Lead is the machine from which it is to be led, as somebody has asked, until it is; 0: whoever is elected. LeadUntil is when that is given up.
	Lead      int       `json:"lead,omitempty"`
	LeadUntil time.Time `json:"lead_until,omitzero"`
	// WitnessOn is the machine that is to have the witness, as somebody has moved its copy away, until it has; 0: any.
	WitnessOn int `json:"witness_on,omitempty"`
	// Release is the program that its members run, as it is called beside the others on each machine.
	Release string `json:"release,omitempty"`
	// Secret is what members prove to each other that they belong together with.
	Secret string `json:"secret"`
	// Adoption is the server whose place the database takes; nil: none, or it has it.
	Adoption *Adoption `json:"adoption,omitempty"`
	// Rights is the number of the rules that its users have: see machine/acl_rules.go.
	Rights int `json:"rights,omitempty"`
	// Clients are users that only this database has. Gone are users that it may still have though they are none of its any more.
	Clients []*Client `json:"clients,omitempty"`
	Gone    []string  `json:"gone,omitempty"`
	// Loss is what its last recovery has cost; nil: there was none.
	Loss *Loss `json:"loss,omitempty"`
	// UsersProblem explains why some users cannot connect, in words that follow the database's name.
	// It needs no format level: if an older manager drops it, the leading manager writes it again.
	UsersProblem string `json:"users_problem,omitempty"`
}

// Wanted is what people can want of a database.
type Wanted struct {
	Name       string `json:"name"`
	Port       int    `json:"port"`
	AnyPort    bool   `json:"any_port,omitempty"` // the cluster has chosen it
	Adopted    bool   `json:"adopted,omitempty"`  // an adopted server has brought it, so it may be any
	Size       int64  `json:"size"`               // bytes that it may have, a second copy included; 0: no limit
	Replicated bool   `json:"copies"`             // it has copies on other machines, so that it survives the loss of one
	Witness    bool   `json:"witness,omitempty"`  // the third copy is one, where that can be: see Database.Witnessed
	Shards     int    `json:"shards"`             // 0, only before it is created: as many as suit it
	Dense      bool   `json:"dense,omitempty"`    // one machine leads all shards; else as many as there are
	Zones      bool   `json:"zones"`              // copies must be in different zones
	Cluster    bool   `json:"cluster"`            // clients speak the cluster protocol
	Eviction   string `json:"eviction"`
	// Sync is when a write is on the disks: always (before it is acknowledged), everysec or no.
	Sync string `json:"sync"`
	Save []Save `json:"save,omitempty"` // when each member writes a file for redis-server, too
	// Passwords of the user default, as SHA-256 in hexadecimal digits. None: everybody may connect.
	Passwords []string `json:"passwords,omitempty"`
	Closed    bool     `json:"closed,omitempty"` // the user default can't connect
	Clients   int      `json:"clients"`          // most connections to a member; 0: the server's default
	// TLS: clients have to speak it. With Certificates, in PEM, they have to show one that comes from those, or is one of them.
	TLS          bool     `json:"tls,omitempty"`
	Certificates []string `json:"certificates,omitempty"`
	// Shown is the certificate that they see; nil: that of each machine, which the cluster's authority has signed.
	Shown *Identity `json:"shown,omitempty"`
	Tags  []Tag     `json:"tags,omitempty"`
	// Grants say which ACL the users of a role have there. Those of other roles can't connect.
	Grants []Grant `json:"grants,omitempty"`
	// AuditLogins: who logs in to it is in audit.log, too, and not only who is refused.
	AuditLogins bool `json:"audit_logins,omitempty"`
	// Region is set if it is in several places.
	Region Region `json:"region,omitzero"`
	// Hashing holds the expressions of a custom hashing policy. It does not affect placement.
	Hashing []string `json:"hashing,omitempty"`
	// Directives are values for CONFIG SET that have not been applied yet. They are applied once and
	// then removed, because clients may change the same directives.
	Directives map[string]string `json:"directives,omitempty"`
}

// Memory returns how many bytes of data it may have. Redis Enterprise counts a second copy in the size, and so do we.
func (w *Wanted) Memory() int64 {
	if w.Replicated {
		return w.Size / 2
	}
	return w.Size
}

// Save is a save point: so many writes in so many seconds.
type Save struct {
	Seconds int `json:"secs"`
	Writes  int `json:"writes"`
}

// Tag is a note of the owner.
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

// AskedFirst returns the members in the order in which they are of use: a witness behind copies, and those last that leave. One that the others have removed
// may never have heard of it, and would for ever describe the database as it was.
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

// RunsOn returns the member whose server a machine is to run, nil if there is none.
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

// Problem is why a request can't be met. Code is a word for programs.
type Problem struct {
	Code string
	Text string
	// Busy: the same request may succeed later. Missing: it is about something that isn't there.
	Busy, Missing bool
}

func (p *Problem) Error() string { return p.Text }

// Invalid returns a problem with a request.
func Invalid(code, format string, args ...any) *Problem {
	return &Problem{Code: code, Text: fmt.Sprintf(format, args...)}
}

var databaseName = regexp.MustCompile(`^[A-Za-z0-9]([A-Za-z0-9-]{0,61}[A-Za-z0-9])?$`)

// Evictions are the policies for a database that is full.
var Evictions = []string{"noeviction", "allkeys-lru", "allkeys-lfu", "allkeys-random", "volatile-lru", "volatile-lfu", "volatile-random", "volatile-ttl"}

// MaxShards is how many shards a database can have.
const MaxShards = 64

// leastMemory is what a server needs for itself to be of use.
const leastMemory = 1 << 20

// Check returns what is wrong with what is wanted, nil if nothing is. Whether there is room for it is another question: see package place.
func (w *Wanted) Check() *Problem {
	if problem := w.checkTLS(); problem != nil {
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
	case w.Size < 0 || w.Size > 0 && w.Memory() < leastMemory:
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

// maxCertificates is how many a database can have for its clients.
const maxCertificates = 100

func (w *Wanted) checkTLS() *Problem {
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
		if time.Now().After(c.NotAfter) {
			return Invalid("certificate_expired", "client certificate %d expired on %s", i+1, c.NotAfter.UTC().Format(time.DateOnly))
		}
	}
	return nil
}
