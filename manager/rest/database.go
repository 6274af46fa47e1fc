package rest

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/version"
	"github.com/quorate/quorate/manager/crdb"
	"github.com/quorate/quorate/manager/machine"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/survey"
)

// How a database is written in JSON. Clients send back what they have got, so fields that can only be read are skipped. What we don't have is
// refused unless it is what a database is like anyway: to accept "bigstore": true would be a lie.

// draft is what is wanted, while the fields of a request are read: some only make sense together.
type draft struct {
	state.Wanted
	persistence, policy string
	enforced            string // whether clients have to show certificates
	sharded             *bool
	certificate         *string // that clients see
	key                 string
	sourceTLS           bool // the URI in replica_sources asks for it
	noPassword          bool // the request explicitly asks for no client password
}

// clientCertificate is one that clients can show, or that theirs come from.
type clientCertificate struct {
	Text string `json:"client_cert"`
}

var writable = map[string]field{
	"name":        into(func(w *draft, v string) { w.Name = v }),
	"memory_size": into(func(w *draft, v int64) { w.Size = v }),
	"port": into(func(w *draft, v int) {
		if v != 0 || !w.AnyPort { // 0 is how a port is shown that the cluster has chosen
			w.Port = v
		}
	}),
	"replication":       into(func(w *draft, v bool) { w.Replicated = v }),
	"witness":           into(func(w *draft, v bool) { w.Witness = v }),
	"sharding":          into(func(w *draft, v bool) { w.sharded = &v }),
	"eviction_policy":   into(func(w *draft, v string) { w.Eviction = v }),
	"rack_aware":        into(func(w *draft, v bool) { w.Zones = v }),
	"oss_cluster":       into(func(w *draft, v bool) { w.Cluster = v }),
	"max_connections":   into(func(w *draft, v int) { w.Clients = v }),
	"db_conns_auditing": into(func(w *draft, v bool) { w.AuditLogins = v }),
	"default_user":      into(func(w *draft, v bool) { w.Closed = !v }),
	"data_persistence":  persists,
	"persistence":       persists, // as redisctl calls it
	"aof_policy": func(w *draft, text json.RawMessage) error {
		return oneOf(text, func(v string) { w.policy = v }, "appendfsync-always", "appendfsync-every-sec")
	},
	"snapshot_policy": into(func(w *draft, v []state.Save) { w.Save = v }),
	"tags":            into(func(w *draft, v []state.Tag) { w.Tags = v }),
	grantsField: into(func(w *draft, v []state.Grant) {
		if w.Grants = nil; len(v) > 0 {
			w.Grants = v
		}
	}),
	"shards_count": func(w *draft, text json.RawMessage) error {
		if err := unmarshal(text, &w.Shards); err != nil || w.Shards > 0 {
			return err
		}
		return fmt.Errorf("%d must be between 1 and %d", w.Shards, state.MaxShards)
	},
	"shards_placement": func(w *draft, text json.RawMessage) error {
		return oneOf(text, func(v string) { w.Dense = v == "dense" }, "dense", "sparse")
	},
	"proxy_policy": func(_ *draft, text json.RawMessage) error { // every machine answers, whatever is chosen
		return oneOf(text, func(string) {}, "single", "all-master-shards", "all-nodes")
	},
	"tls_mode": func(w *draft, text json.RawMessage) error {
		return oneOf(text, func(v string) { w.TLS = v == "enabled" }, "disabled", "enabled")
	},
	"enforce_client_authentication": func(w *draft, text json.RawMessage) error {
		return oneOf(text, func(v string) { w.enforced = v }, "disabled", "enabled")
	},
	"authentication_ssl_client_certs": into(func(w *draft, v []clientCertificate) {
		w.Certificates = nil
		for _, one := range v {
			w.Certificates = append(w.Certificates, one.Text)
		}
	}),
	"tls_certificate": into(func(w *draft, v string) { w.certificate = &v }),
	"tls_key":         into(func(w *draft, v string) { w.key = v }),
	"authentication_redis_pass": into(func(w *draft, v string) {
		if w.Passwords, w.noPassword = nil, v == ""; v != "" {
			w.Passwords = []string{machine.HashPassword(v)}
		}
	}),
	"region":          into(func(w *draft, v string) { w.Region.Name = v }),
	"replica_sources": readSources,
	"replica_sync": func(_ *draft, text json.RawMessage) error { // a copy always follows
		return oneOf(text, func(string) {}, "enabled")
	},
	"email_alerts":    into(func(*draft, bool) {}), // who gets mails about which databases, each user says
	"redis_version":   servesVersion,
	"version":         servesVersion,
	"module_list":     readModules,
	"shard_key_regex": readHashing,
	eventsField:       readEventClasses,
	slowlogField:      readSlowlogThreshold,
}

// onlyRead are fields that answers have, and that requests may bring back.
var onlyRead = []string{"uid", "status", "endpoints", "shard_list", "created_time", "last_changed_time", "action_uid", "status_reason", "durability", "release",
	"memory_size_per_copy", "open_to_all", "witness_node", "tls_certificate_ends", "last_recovery", "notices", "available", "crdt_guid", "crdt_replica_id"}

// fixed are fields that have one value here.
var fixed = map[string]string{
	"type": `"redis"`,
	"crdt": "false", "bigstore": "false", "internal": "false",
	"backup": "false", "hash_slots_policy": `"16k"`, "slave_ha": "true",
	"data_internode_encryption": "true",
}

// readWanted changes what is wanted as a request says. Fields that it doesn't have stay.
func readWanted(body []byte, w *state.Wanted) error {
	all := map[string]json.RawMessage{}
	if err := decode(body, &all); err != nil {
		return err
	}
	maps.DeleteFunc(all, func(_ string, text json.RawMessage) bool { return string(text) == "null" })
	if w.Region.Name != "" && len(all["crdt_guid"]) > len(`""`) { // an instance of an Active-Active database, as it was shown
		delete(all, "crdt")
	}
	d := &draft{Wanted: *w}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		set := writable[name]
		value, only := fixed[name]
		switch {
		case set != nil:
			if err := set(d, all[name]); errors.As(err, new(*state.Problem)) {
				return err
			} else if err != nil {
				return state.Invalid(problemOf(name), "%s: %v", name, err)
			}
		case only && compact(all[name]) != value:
			return state.Invalid("invalid_param", "%s supports only the value %s", name, value)
		case !only && !slices.Contains(onlyRead, name):
			return state.Invalid("invalid_param", "unsupported database field %.80q", name)
		}
	}
	if d.sharded != nil && !*d.sharded && d.Shards > 1 {
		return state.Invalid("invalid_sharding", "shards_count is %d, but sharding is false", d.Shards)
	}
	switch {
	case d.enforced == "disabled":
		d.Certificates = nil
	case d.enforced == "enabled" && len(d.Certificates) == 0:
		return state.Invalid("invalid_certificate", "enforce_client_authentication requires authentication_ssl_client_certs, the certificates that clients may present")
	}
	if err := d.shown(); err != nil {
		return err
	}
	if err := d.region(); err != nil {
		return err
	}
	d.durable()
	if err := checkFollowing(all, w, &d.Wanted); err != nil {
		return err
	}
	*w = d.Wanted
	return nil
}

// durable translates how writes are kept.
func (w *draft) durable() {
	switch w.policy {
	case "":
	case "appendfsync-always":
		w.Sync = "always"
	case "appendfsync-every-sec":
		w.Sync = "everysec"
	}
	switch w.persistence {
	case "":
	case "disabled":
		w.Sync, w.Save = "no", nil
	case "aof":
		if w.Save = nil; w.Sync == "no" {
			w.Sync = "always"
		}
	case "snapshot":
		w.Sync = "everysec"
		if len(w.Save) == 0 {
			w.Save = []state.Save{{Seconds: 3600, Writes: 1}}
		}
	}
}

func persists(w *draft, text json.RawMessage) error {
	return oneOf(text, func(v string) { w.persistence = v }, "disabled", "aof", "snapshot")
}

func problemOf(name string) string {
	return cmp.Or(map[string]string{"sharding": "invalid_sharding", "shards_count": "invalid_sharding", "shards_placement": "invalid_sharding", "shard_key_regex": "invalid_sharding", "replication": "invalid_replication",
		"proxy_policy": "invalid_proxy_policy", "tags": "invalid_bdb_tags", "data_persistence": "invalid_data_persistence", "persistence": "invalid_data_persistence",
		"aof_policy": "invalid_data_persistence", "name": "missing_db_name", "memory_size": "missing_memory_size",
		"port": "port_unavailable"}[name], "invalid_param")
}

// defaults are what a database is like if the request doesn't say it. Shards are sparse, while Redis Enterprise has them dense: there each has a
// processor of its own in any case, and here several are wanted for the processors of all machines.
func defaults() state.Wanted {
	return state.Wanted{Eviction: "volatile-lru", Sync: "always", Witness: true}
}

// redisVersion is version.Redis without its last number, as Redis Enterprise names what a database can have.
var redisVersion = version.Redis[:strings.LastIndexByte(version.Redis, '.')]

// database writes one for the API.
func database(s *state.State, d *state.Database) map[string]any {
	w := &d.Wanted
	port, persistence, policy, placement, tls, enforced := w.Port, "aof", "appendfsync-always", "sparse", "disabled", "disabled"
	if w.TLS {
		tls = "enabled"
	}
	certificates := []clientCertificate{}
	for _, text := range w.Certificates {
		enforced = "enabled"
		certificates = append(certificates, clientCertificate{text})
	}
	if w.AnyPort {
		port = 0
	}
	if w.Sync != "always" {
		policy = "appendfsync-every-sec"
	}
	if len(w.Save) > 0 {
		persistence = "snapshot"
	} else if w.Sync == "no" {
		persistence = "disabled"
	}
	if w.Dense {
		placement = "dense"
	}
	guid, instance := crdb.Of(s, d.ID)
	return map[string]any{
		"uid": d.ID, "name": w.Name, "type": "redis", "status": d.Status, "status_reason": d.Reason, "memory_size": w.Size,
		"memory_size_per_copy": w.Memory(), "port": port, "endpoints": endpoints(s, d), "replication": w.Replicated, "sharding": w.Shards > 1,
		"shards_count": w.Shards, "shards_placement": placement, "proxy_policy": "all-nodes", "shard_list": survey.ShardIDs(d), "rack_aware": w.Zones,
		"oss_cluster": w.Cluster, "data_persistence": persistence, "aof_policy": policy, "snapshot_policy": orEmpty(w.Save),
		"eviction_policy": w.Eviction, "default_user": !w.Closed, "max_connections": w.Clients, "tags": orEmpty(w.Tags), grantsField: orEmpty(w.Grants),
		"crdt": guid != "", "crdt_guid": guid, "crdt_replica_id": instance,
		"bigstore": false, "internal": false, "tls_mode": tls, "enforce_client_authentication": enforced, "authentication_ssl_client_certs": certificates, "module_list": []string{}, "redis_version": redisVersion, "version": version.Redis,
		"created_time": stamp(d.Created), "last_changed_time": stamp(d.Changed), "action_uid": d.Action, "durability": durability(s, d), "release": d.Release,
		"tls_certificate": shownCertificate(w), "tls_certificate_ends": shownUntil(w),
		"db_conns_auditing": w.AuditLogins,
		"shard_key_regex":   hashing(w),
		"region":            w.Region.Name,
		"replica_sources":   sources(w),
		"open_to_all":       open(w),
		"witness":           w.Witness,
		"witness_node":      witnessNode(d),
		"last_recovery":     recovery(d.Loss),
	}
}

// witnessNode returns the machine that has the witness of a database; null: none has.
func witnessNode(d *state.Database) any {
	if w := d.Witness(); w != nil {
		return w.Machine
	}
	return nil
}

// open reports whether anybody who reaches the port is a client.
func open(w *state.Wanted) bool { return len(w.Passwords) == 0 && !w.Closed }

// recovery says when a database had to go on without most of its copies, and what that has cost; null: never.
func recovery(l *state.Loss) any {
	if l == nil {
		return nil
	}
	return map[string]string{"time": stamp(l.At), "description": l.Text}
}

func orEmpty[T any](list []T) []T {
	if list == nil {
		return []T{}
	}
	return list
}

// endpoints says where the clients of a database are served. There is one, but for machines with another port offset.
func endpoints(s *state.State, d *state.Database) (all []any) {
	addresses := map[int][]string{} // by port offsets
	for _, id := range s.MachineIDs() {
		if at := s.Machines[id]; d.MemberOn(id) != nil {
			addresses[at.PortOffset] = append(addresses[at.PortOffset], at.Address)
		}
	}
	if len(addresses) == 0 {
		addresses[0] = []string{}
	}
	for i, offset := range slices.Sorted(maps.Keys(addresses)) {
		port := d.Wanted.Port + offset
		all = append(all, map[string]any{"uid": fmt.Sprintf("%d:%d", d.ID, i+1), "dns_name": fmt.Sprintf("redis-%d.%s", port, s.Cluster.Name), "port": port, "port_offset": offset,
			"addr": addresses[offset], "addr_type": "internal", "proxy_policy": "all-nodes"})
	}
	return all
}

// durability says what an acknowledged write is safe from.
func durability(s *state.State, d *state.Database) string {
	where := "on the disk of one machine"
	switch len(d.Members) {
	case 0, 1:
	case 2:
		where = "on the disk of the primary's machine; the replica on the other machine lags slightly, and failover is manual"
	default:
		where = "on the disks of at least two machines"
	}
	if d.Wanted.Sync != "always" {
		return "An acknowledged write reaches the disks within a second, and a power failure before then can lose it. With aof_policy appendfsync-always, it is " + where + "."
	}
	return "An acknowledged write is " + where + "."
}
