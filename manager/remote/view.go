package remote

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"net"
	"net/http"
	"slices"
	"strconv"
	"time"
)

// View is the status of a cluster, assembled from several API responses.
type View struct {
	Here  int // ID of the machine that responded
	Raw   map[string]json.RawMessage
	Name  string
	Nodes map[int]*Node
	// Databases and Shards keep the order of the responses.
	Databases []*Database
	Shards    []*Shard
	Health    Health
	Traffic   map[string]*Traffic // by database ID; nil if the manager reports none
}

// Traffic is the current client load of a database: GET /v1/bdbs/stats/last.
type Traffic struct {
	Clients  float64 `json:"conns"`
	Commands float64 `json:"total_req"` // per second
}

// Health is the cluster's health report: GET /v4/cluster/health.
type Health struct {
	Status   string `json:"status"` // ok, warning, or error (an outage)
	Summary  string `json:"summary"`
	Findings []struct {
		Text   string `json:"text"`
		Action string `json:"action"`
	} `json:"findings"`
}

// Node is a machine: GET /v1/nodes/status.
type Node struct {
	Host        string   `json:"hostname"`
	Role        string   `json:"role"`
	Status      string   `json:"node_status"`
	Address     string   `json:"addr"`
	PortOffset  int      `json:"port_offset"`
	External    []string `json:"external_addr"`
	Cores       int      `json:"cores"`
	Memory      int64    `json:"total_memory"`
	Free        *int64   `json:"free_ram"` // nil if the machine is unreachable
	Promised    int64    `json:"total_provisional_ram"`
	Promisable  int64    `json:"free_provisional_ram"`
	Overbooking int64    `json:"node_overbooking_depth"`
	Masters     []int    `json:"master_shards"`
	Slaves      []int    `json:"slave_shards"`
	Most        int      `json:"max_redis_servers"`
	Version     string   `json:"software_version"`
	Zone        string   `json:"rack_id"`
	Maintenance bool     `json:"maintenance"`
	Leaving     bool     `json:"leaving"`
	Syncing     bool     `json:"syncing"`
	LastSeen    int      `json:"last_seen_seconds"`
	Problems    []string `json:"problems"`
}

// Database is an element of GET /v1/bdbs.
type Database struct {
	ID          int    `json:"uid"`
	Name        string `json:"name"`
	Type        string `json:"type"`
	Status      string `json:"status"`
	Reason      string `json:"status_reason"`
	Action      string `json:"action_uid"`
	Shards      int    `json:"shards_count"`
	Placement   string `json:"shards_placement"`
	Replication bool   `json:"replication"`
	Persistence string `json:"data_persistence"`
	Version     string `json:"redis_version"`
	TLS         string `json:"tls_mode"`
	Durability  string `json:"durability"`
	// CertificateEnds is the expiry time of the custom server certificate, or "" if there is none.
	CertificateEnds string `json:"tls_certificate_ends"`
	Open            bool   `json:"open_to_all"` // clients need no password
	Available       *bool  `json:"available"`   // nil from a manager of an earlier release
	Eviction        string `json:"eviction_policy"`
	Limit           int64  `json:"memory_size_per_copy"` // bytes of data; 0 means unlimited
	// Notices warn of a change's side effects. Only the response to the change includes them.
	Notices  []string `json:"notices"`
	Recovery *struct {
		Time time.Time `json:"time"`
		Text string    `json:"description"`
	} `json:"last_recovery"` // nil if the database was never recovered from a lost majority
	Endpoints []struct {
		ID        string   `json:"uid"`
		Name      string   `json:"dns_name"`
		Port      int      `json:"port"`
		Offset    int      `json:"port_offset"` // of the machines in Addresses
		Addresses []string `json:"addr"`
		Policy    string   `json:"proxy_policy"`
	} `json:"endpoints"`
}

// Shard is one replica of a shard: an element of GET /v1/shards.
type Shard struct {
	ID       string `json:"uid"`
	Database int    `json:"bdb_uid"`
	Node     string `json:"node_uid"`
	Role     string `json:"role"`
	Slots    string `json:"assigned_slots"`
	Detail   string `json:"detailed_status"`
	Memory   int64  `json:"used_memory"`
	Keys     int64  `json:"keys"`
}

// action is the progress of a database's latest change.
type action struct {
	ID       string `json:"action_uid"`
	Progress string `json:"progress"` // percent
}

// Look fetches the status of the cluster.
func (c *Client) Look(ctx context.Context) (*View, error) {
	v := &View{Raw: map[string]json.RawMessage{}}
	var cluster struct {
		Name string `json:"name"`
	}
	var boot bootstrap
	for _, part := range []struct {
		name, path string
		into       any
	}{
		{"cluster", "/v1/cluster", &cluster}, {"nodes", "/v1/nodes/status", &v.Nodes}, {"databases", "/v1/bdbs", &v.Databases},
		{"shards", "/v1/shards", &v.Shards}, {"", "/v1/bootstrap", &boot}, {"health", "/v4/cluster/health", &v.Health},
		{"traffic", "/v1/bdbs/stats/last?metrics=conns,total_req", &v.Traffic},
	} {
		header := http.Header{}
		if part.name == "nodes" { // refresh the manager's cache, which the shards request then uses
			header.Set("Cache-Control", "no-cache")
		}
		var text json.RawMessage
		if err := c.ask(ctx, http.MethodGet, part.path, header, nil, &text); err != nil {
			if refused := (*Refusal)(nil); (part.name == "health" || part.name == "traffic") && errors.As(err, &refused) && (refused.Status == http.StatusNotFound || refused.Status == http.StatusNotImplemented) {
				continue // a manager of an earlier release, or there is no database
			}
			return nil, err
		}
		if err := json.Unmarshal(text, part.into); err != nil {
			return nil, err
		}
		if part.name != "" {
			v.Raw[part.name] = text
		}
	}
	v.Name = cluster.Name
	v.Here, _ = strconv.Atoi(boot.Local.ID) // 0 if the response has no ID
	return v, nil
}

// NodeIDs returns the numbers of the machines, lowest first.
func (v *View) NodeIDs() []int { return slices.Sorted(maps.Keys(v.Nodes)) }

// database returns the database with an ID, or nil if it no longer exists.
func (v *View) database(id int) *Database {
	if i := slices.IndexFunc(v.Databases, func(d *Database) bool { return d.ID == id }); i >= 0 {
		return v.Databases[i]
	}
	return nil
}

// Where returns the address of the machine's manager, omitting the default port.
func (n *Node) Where() string {
	if n.PortOffset == 0 {
		return n.Address
	}
	usual, _ := strconv.Atoi(Port) // Port is a numeric constant
	return net.JoinHostPort(n.Address, strconv.Itoa(usual+n.PortOffset))
}

// at returns the machine with an address and a port offset, 0 if there is none.
func (v *View) at(address string, offset int) int {
	for id, n := range v.Nodes {
		if n.Address == address && n.PortOffset == offset {
			return id
		}
	}
	return 0
}
