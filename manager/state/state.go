package state

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"
)

// State is all that the managers of a cluster share.
type State struct {
	Format   int   `json:"format"`   // its level: see level.go
	Revision int64 `json:"revision"` // counts the changes
	Term     int64 `json:"term"`     // of the manager that leads: a former one can't change anything
	Leader   int   `json:"leader"`   // its machine
	// Recovery is set until the system database has this state, which has begun a new generation.
	Recovery *Recovery `json:"recovery,omitempty"`

	Cluster   Cluster           `json:"cluster"`
	Machines  map[int]*Machine  `json:"machines"`
	Databases map[int]*Database `json:"databases"`
	// Actions are what takes a while, and what has ended lately, by their IDs: see action.go.
	Actions map[string]*Action `json:"actions,omitempty"`
	// Roles and ACLs are what users may have: see roles.go.
	Roles map[int]*Role `json:"roles,omitempty"`
	ACLs  map[int]*ACL  `json:"acls,omitempty"`
	// Metrics says how those of the whole cluster are shown; nil: as usual.
	Metrics *Metrics `json:"metrics,omitempty"`
	// Others are the fields of the system database that this manager doesn't know, by name.
	Others map[string]json.RawMessage `json:"others,omitempty"`
}

// Cluster is what concerns all machines.
type Cluster struct {
	ID      string    `json:"id"`   // drawn when it was created
	Name    string    `json:"name"` // a domain name, such as cluster.local
	Created time.Time `json:"created"`
	// Generation is the Unix time in ms when the cluster went on without most of its machines; 0: it never had to.
	Generation int64 `json:"generation,omitempty"`
	// Users may log in to the managers, by what User.Key returns.
	Users map[string]*User `json:"users"`
	// Authority signs the certificates of the machines.
	Authority Authority `json:"authority"`
	// NextAuthority is trusted, too, and signs nothing yet; nil: the authority isn't being replaced. With NextSigns it takes over as soon as it can.
	NextAuthority *Authority `json:"next_authority,omitempty"`
	NextSigns     bool       `json:"next_signs,omitempty"`
	// FormerAuthority is a certificate that is trusted until no machine needs it; "": there is none.
	FormerAuthority string `json:"former_authority,omitempty"`
	// LastMachine, LastDatabase and LastMember are the highest numbers that were given away: none is used twice.
	LastMachine  int `json:"last_machine"`
	LastDatabase int `json:"last_database"`
	LastMember   int `json:"last_member"`
	LastUser     int `json:"last_user,omitempty"`
	LastRole     int `json:"last_role,omitempty"`
	LastACL      int `json:"last_acl,omitempty"`
	// ReplaceAfter is for how many seconds a machine may be away before others get its members. 0: for ever.
	ReplaceAfter int `json:"replace_after"`
	// LoginLockout says when names of users are locked; nil: as usual.
	LoginLockout *Lockout `json:"login_lockout,omitempty"`
	// PasswordRules say what passwords of users have to be like; nil: as usual.
	PasswordRules *PasswordRules `json:"password_rules,omitempty"`
}

// Authority is the cluster's own certificate authority, in PEM.
type Authority struct {
	Certificate string `json:"certificate"`
	Key         string `json:"key"`
}

// Metrics says how a Prometheus server gets metrics of the cluster.
type Metrics struct {
	Login bool `json:"login,omitempty"` // it has to be a user
	Names bool `json:"names,omitempty"` // those of databases have the databases' names, too
}

// Machine is a computer with a manager.
type Machine struct {
	ID       int       `json:"id"`
	Name     string    `json:"name"`    // of the host
	Address  string    `json:"address"` // where the others reach it
	External []string  `json:"external,omitempty"`
	Zone     string    `json:"zone,omitempty"`
	Cores    int       `json:"cores"`
	Memory   int64     `json:"memory"` // bytes that it has
	Joined   time.Time `json:"joined"`
	// PortOffset is how much higher than usual its ports are: see ports.go.
	PortOffset int `json:"port_offset,omitempty"`
	// Maintenance keeps databases away from it. Those that are there move if there is room.
	Maintenance bool `json:"maintenance,omitempty"`
	// Had are the databases that had a member there when maintenance began: they come back when it ends.
	Had []int `json:"had,omitempty"`
	// Absent is since when it hasn't answered; zero: it does.
	Absent time.Time `json:"absent,omitzero"`
	// Leaving: it is forgotten as soon as no member is left there.
	Leaving bool `json:"leaving,omitempty"`
}

// Member is one server process of a database.
type Member struct {
	ID      int `json:"id"`
	Machine int `json:"machine"`
	// Port is where its clients are served meanwhile, if an adopted server still has the database's port there. 0: at that one.
	Port int `json:"port,omitempty"`
	// Joined: it has had all data once. If its directory is gone, and nobody else has the data, it may not begin anew.
	Joined bool `json:"joined,omitempty"`
	// Leaving: the others are to go on without it. Then it is stopped, and its data deleted.
	Leaving bool `json:"leaving,omitempty"`
	// Empty: the others have all its data. It is stopped, and they forget it.
	Empty bool `json:"empty,omitempty"`
	// Witness: it votes and has all files, and no data in memory.
	Witness bool `json:"witness,omitempty"`
	// Recover: the others are gone for good, and its machine has it go on alone. It is the Unix time in ms when that was decided; 0: that is done.
	Recover int64 `json:"recover,omitempty"`
}

// New returns the state of a cluster that has nothing yet.
func New(id, name string, now time.Time) *State {
	s := &State{
		Format: Format, Machines: map[int]*Machine{}, Databases: map[int]*Database{},
		Cluster: Cluster{ID: id, Name: name, Created: now.UTC().Truncate(time.Second), Users: map[string]*User{}, ReplaceAfter: 300},
	}
	s.completeRoles()
	return s
}

// Clone returns a copy that can be changed.
func (s *State) Clone() *State {
	b, err := json.Marshal(s)
	if err != nil {
		panic(fmt.Sprintf("state: %v", err)) // there is nothing in it that can't be written
	}
	c, err := Parse(b)
	if err != nil {
		panic(fmt.Sprintf("state: %v", err))
	}
	return c
}

// Parse reads what a manager has stored.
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

// MachineIDs returns the numbers of the machines, lowest first.
func (s *State) MachineIDs() []int { return slices.Sorted(maps.Keys(s.Machines)) }

// Only returns the state as it is for somebody for whom only some databases exist. Nobody changes it.
func (s *State) Only(exists func(database int) bool) *State {
	seen := *s
	seen.Databases = maps.Clone(s.Databases)
	maps.DeleteFunc(seen.Databases, func(id int, _ *Database) bool { return id != System && !exists(id) })
	return &seen
}

// DatabaseIDs returns the numbers of the databases for users, lowest first.
func (s *State) DatabaseIDs() []int {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(s.Databases)), func(id int) bool { return id == System })
}

// maxDatabase is the highest number that people can give a database: sockets of its servers have short paths.
const maxDatabase = 100_000

// NumberDatabase gives the next database a number, 0 for the one that follows. One that was used can't be had again, as the log and files name it.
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
	d.Members = append(d.Members, &Member{ID: s.Cluster.LastMember, Machine: machine, Port: s.beside(d, machine), Witness: d.AddsWitness(0)})
	return d.Members[len(d.Members)-1]
}
