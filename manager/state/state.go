package state

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"
)

// State is the data that all managers of a cluster share.
type State struct {
	Format   int   `json:"format"`   // its level: see level.go
	Revision int64 `json:"revision"` // counts the changes
	Term     int64 `json:"term"`     // the leading manager's term, which fences former leaders
	Leader   int   `json:"leader"`   // the leading manager's machine
	// Recovery is set in the first state of a new generation, until the system database stores it.
	Recovery *Recovery `json:"recovery,omitempty"`

	Cluster   Cluster           `json:"cluster"`
	Machines  map[int]*Machine  `json:"machines"`
	Databases map[int]*Database `json:"databases"`
	// Actions holds running and recently ended operations by ID: see action.go.
	Actions map[string]*Action `json:"actions,omitempty"`
	// Roles and ACLs define permissions: see roles.go.
	Roles map[int]*Role `json:"roles,omitempty"`
	ACLs  map[int]*ACL  `json:"acls,omitempty"`
	// Metrics configures the Prometheus exporter; nil means the defaults.
	Metrics *Metrics `json:"metrics,omitempty"`
	// Others holds all remaining fields of the system database by name: objects that other packages
	// define (see Other), and those of later releases.
	Others map[string]json.RawMessage `json:"others,omitempty"`
}

// Cluster holds the cluster-wide settings.
type Cluster struct {
	ID      string    `json:"id"`   // generated randomly at creation
	Name    string    `json:"name"` // a domain name, such as cluster.local
	Created time.Time `json:"created"`
	// Generation is the Unix time in ms of the latest recovery from a lost majority, or 0.
	Generation int64 `json:"generation,omitempty"`
	// Users are the cluster's users, indexed by User.Key.
	Users map[string]*User `json:"users"`
	// Authority signs the certificates of the machines.
	Authority Authority `json:"authority"`
	// NextAuthority is the successor during a CA rotation, and otherwise nil. It is trusted, but
	// signs nothing yet. NextSigns makes it take over as soon as all machines trust it.
	NextAuthority *Authority `json:"next_authority,omitempty"`
	NextSigns     bool       `json:"next_signs,omitempty"`
	// FormerAuthority is the previous CA's certificate, or "". It is trusted until no machine needs
	// it.
	FormerAuthority string `json:"former_authority,omitempty"`
	// LastMachine and the following fields are the highest IDs assigned. IDs are never reused.
	LastMachine  int `json:"last_machine"`
	LastDatabase int `json:"last_database"`
	LastMember   int `json:"last_member"`
	LastUser     int `json:"last_user,omitempty"`
	LastRole     int `json:"last_role,omitempty"`
	LastACL      int `json:"last_acl,omitempty"`
	// ReplaceAfter is the number of seconds after which an unreachable machine's members are
	// replaced on other machines. 0 means never.
	ReplaceAfter int `json:"replace_after"`
	// LoginLockout is the lockout policy; nil means the default.
	LoginLockout *Lockout `json:"login_lockout,omitempty"`
	// PasswordRules is the password policy; nil means the default.
	PasswordRules *PasswordRules `json:"password_rules,omitempty"`
}

// Authority is the cluster's own certificate authority, in PEM.
type Authority struct {
	Certificate string `json:"certificate"`
	Key         string `json:"key"`
}

// Metrics configures the cluster's Prometheus exporter.
type Metrics struct {
	Login bool `json:"login,omitempty"` // scraping requires authentication
	Names bool `json:"names,omitempty"` // database metrics include the database's name
}

// Machine is a computer with a manager.
type Machine struct {
	ID       int       `json:"id"`
	Name     string    `json:"name"`    // of the host
	Address  string    `json:"address"` // where the others reach it
	External []string  `json:"external,omitempty"`
	Zone     string    `json:"zone,omitempty"`
	Cores    int       `json:"cores"`
	Memory   int64     `json:"memory"` // total memory in bytes
	Joined   time.Time `json:"joined"`
	// PortOffset is added to all its ports: see ports.go.
	PortOffset int `json:"port_offset,omitempty"`
	// Maintenance excludes the machine from placement. Its members move if other machines have
	// capacity.
	Maintenance bool `json:"maintenance,omitempty"`
	// Had lists the databases that had a member here when maintenance began. They move back when it
	// ends.
	Had []int `json:"had,omitempty"`
	// Absent is when the machine stopped responding, or zero if it responds.
	Absent time.Time `json:"absent,omitzero"`
	// Leaving means that the machine is removed as soon as it has no members.
	Leaving bool `json:"leaving,omitempty"`
}

// Member is one server process of a database.
type Member struct {
	ID      int `json:"id"`
	Machine int `json:"machine"`
	// Port is a temporary client port, used while an adopted server occupies the database's port on
	// this machine. 0 means the database's port.
	Port int `json:"port,omitempty"`
	// Joined is set once the member has caught up. If it then loses its data directory and no other
	// member has the data, it must not start empty.
	Joined bool `json:"joined,omitempty"`
	// Leaving means that the member is to be removed from the database. It is then stopped, and its
	// data is deleted.
	Leaving bool `json:"leaving,omitempty"`
	// Empty means that the member is drained: the others have all its data. It is stopped, and they
	// remove it from their membership.
	Empty bool `json:"empty,omitempty"`
	// Witness means that the member votes and stores all files, but keeps no data in memory.
	Witness bool `json:"witness,omitempty"`
	// Recover orders the member to continue alone, because the others are permanently lost. It is
	// the Unix time in ms of that decision, or 0 if no recovery is pending.
	Recover int64 `json:"recover,omitempty"`
}

// New returns the state of an empty cluster.
func New(id, name string, now time.Time) *State {
	s := &State{
		Format: Format, Machines: map[int]*Machine{}, Databases: map[int]*Database{},
		Cluster: Cluster{ID: id, Name: name, Created: now.UTC().Truncate(time.Second), Users: map[string]*User{}, ReplaceAfter: 300},
	}
	s.completeRoles()
	return s
}

// Clone returns a deep copy.
func (s *State) Clone() *State {
	b, err := json.Marshal(s)
	if err != nil {
		panic(fmt.Sprintf("state: %v", err)) // every field can be marshaled
	}
	c, err := Parse(b)
	if err != nil {
		panic(fmt.Sprintf("state: %v", err))
	}
	return c
}

// Parse decodes a state from JSON. It rejects formats newer than Format.
func Parse(b []byte) (*State, error) {
	s := &State{}
	if err := json.Unmarshal(b, s); err != nil {
		return nil, fmt.Errorf("read the state: %w", err)
	}
	if s.Format > Format {
		return nil, tooNew(s.Format)
	}
	if s.Machines == nil || s.Databases == nil || s.Cluster.Users == nil {
		return nil, fmt.Errorf("read the state: it is incomplete")
	}
	s.completeRoles()
	return s, nil
}

// MachineIDs returns the IDs of all machines in ascending order.
func (s *State) MachineIDs() []int { return slices.Sorted(maps.Keys(s.Machines)) }

// Only returns a read-only view with just the system database and the databases that satisfy
// exists, for a user who may not see the others.
func (s *State) Only(exists func(database int) bool) *State {
	seen := *s
	seen.Databases = maps.Clone(s.Databases)
	maps.DeleteFunc(seen.Databases, func(id int, _ *Database) bool { return id != System && !exists(id) })
	return &seen
}

// DatabaseIDs returns the IDs of all databases except System, in ascending order.
func (s *State) DatabaseIDs() []int {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(s.Databases)), func(id int) bool { return id == System })
}

// maxDatabase is the highest ID that a user may choose. The ID is part of Unix socket paths, whose
// length is limited.
const maxDatabase = 100_000

// NumberDatabase reserves id for a new database, or the next ID if id is 0, and stores it in
// Cluster.LastDatabase. IDs are never reused, because the event log and files refer to them.
func (s *State) NumberDatabase(id int) *Problem {
	last := s.Cluster.LastDatabase
	switch {
	case id == 0:
		id = last + 1
	case s.Databases[id] != nil:
		return &Problem{Code: "uid_exists", Text: fmt.Sprintf("uid: database %d already exists (%s); omit uid to get the next free ID", id, s.Databases[id].Wanted.Name), Busy: true}
	case id <= last || id > maxDatabase:
		return Invalid("invalid_param", "uid: %d is not available; omit uid, or choose an ID from %d to %d", id, last+1, maxDatabase)
	}
	s.Cluster.LastDatabase = id
	return nil
}

// AddMember gives a database a member on a machine.
func (s *State) AddMember(d *Database, machine int) *Member {
	s.Cluster.LastMember++
	d.Members = append(d.Members, &Member{ID: s.Cluster.LastMember, Machine: machine, Port: s.temporaryPort(d, machine), Witness: d.AddsWitness(0)})
	return d.Members[len(d.Members)-1]
}
