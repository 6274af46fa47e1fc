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

// This file converts between a database and its JSON representation. Read-only fields are ignored,
// because clients send back what they have read. A field for an unsupported feature is accepted
// only with the value that applies anyway, such as "bigstore": false.

// draft is a desired configuration while a request is being parsed. It also holds the fields that
// can only be interpreted together.
type draft struct {
	state.Wanted
	persistence, policy string
	enforced            string // whether clients must present certificates
	sharded             *bool
	certificate         *string // the custom server certificate
	key                 string
	sourceTLS           bool // the URI in replica_sources uses rediss://
	noPassword          bool // the request explicitly asks for no client password
}

// clientCertificate is a trusted client certificate or client CA.
type clientCertificate struct {
	Text string `json:"client_cert"`
}

var writable = map[string]field{
	"name":        into(func(w *draft, v string) { w.Name = v }),
	"memory_size": into(func(w *draft, v int64) { w.Size = v }),
	"port": into(func(w *draft, v int) {
		if v != 0 || !w.AnyPort { // responses show an automatically assigned port as 0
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
	// Ignored, because every machine accepts clients.
	"proxy_policy": func(_ *draft, text json.RawMessage) error {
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
	// Replication to a secondary region cannot be paused.
	"replica_sync": func(_ *draft, text json.RawMessage) error {
		return oneOf(text, func(string) {}, "enabled")
	},
	"email_alerts":    into(func(*draft, bool) {}), // ignored: e-mail alerts are configured per user
	"redis_version":   servesVersion,
	"version":         servesVersion,
	"module_list":     readModules,
	"shard_key_regex": readHashing,
	eventsField:       readEventClasses,
	slowlogField:      readSlowlogThreshold,
}

// readOnly lists the response fields that a request may include but cannot change.
var readOnly = []string{"uid", "status", "endpoints", "shard_list", "created_time", "last_changed_time", "action_uid", "status_reason", "durability", "release",
	"memory_size_per_copy", "open_to_all", "witness_node", "tls_certificate_ends", "last_recovery", "notices", "available", "crdt_guid", "crdt_replica_id"}

// fixed maps the fields that support only one value to that value, in JSON.
var fixed = map[string]string{
	"type": `"redis"`,
	"crdt": "false", "bigstore": "false", "internal": "false",
	"backup": "false", "hash_slots_policy": `"16k"`, "slave_ha": "true",
	"data_internode_encryption": "true",
}

// readWanted applies a request body to a desired configuration. Absent fields keep their values.
func readWanted(body []byte, w *state.Wanted) error {
	all := map[string]json.RawMessage{}
	if err := decode(body, &all); err != nil {
		return err
	}
	maps.DeleteFunc(all, func(_ string, text json.RawMessage) bool { return string(text) == "null" })
	// A client may send back an Active-Active instance as it read it, with "crdt": true.
	if w.Region.Name != "" && len(all["crdt_guid"]) > len(`""`) {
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
		case !only && !slices.Contains(readOnly, name):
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
	if err := d.applyCertificate(); err != nil {
		return err
	}
	if err := d.region(); err != nil {
		return err
	}
	d.applyPersistence(w)
	if err := checkDerived(all, w, &d.Wanted); err != nil {
		return err
	}
	*w = d.Wanted
	return nil
}

// applyPersistence translates data_persistence and aof_policy to appendfsync and save rules.
func (w *draft) applyPersistence(before *state.Wanted) {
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
		// A database that already uses aof keeps its policy. One implied by another mode is dropped.
		switched := before.Sync == "no" || len(before.Save) > 0
		if w.Save = nil; switched && w.policy == "" {
			w.Sync = "always"
		}
	case "snapshot":
		if w.policy == "" {
			w.Sync = "everysec"
		}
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

// defaults returns the default configuration of a new database. Shard placement is sparse, because
// the purpose of several shards is to use the CPUs of several machines. Redis Enterprise defaults
// to dense, because there each shard adds a CPU even on one machine.
func defaults() state.Wanted {
	return state.Wanted{Eviction: "volatile-lru", Sync: "always", Witness: true}
}

// redisVersion is version.Redis as MAJOR.MINOR, the form that Redis Enterprise uses.
var redisVersion = version.Redis[:strings.LastIndexByte(version.Redis, '.')]

// database returns the API representation of a database.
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
		"created_time": timestamp(d.Created), "last_changed_time": timestamp(d.Changed), "action_uid": d.Action, "durability": durability(s, d), "release": d.Release,
		"tls_certificate": customCertificate(w), "tls_certificate_ends": certificateExpiry(w),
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

// witnessNode returns the ID of the machine with the database's witness, or nil if there is none.
func witnessNode(d *state.Database) any {
	if w := d.Witness(); w != nil {
		return w.Machine
	}
	return nil
}

// open reports whether the default user is enabled without a password.
func open(w *state.Wanted) bool { return len(w.Passwords) == 0 && !w.Closed }

// recovery describes the last recovery from a lost majority and its data loss. It returns nil if
// there was none.
func recovery(l *state.Loss) any {
	if l == nil {
		return nil
	}
	return map[string]string{"time": timestamp(l.At), "description": l.Text}
}

func orEmpty[T any](list []T) []T {
	if list == nil {
		return []T{}
	}
	return list
}

// endpoints returns a database's client endpoints: one for each port offset among its machines.
func endpoints(s *state.State, d *state.Database) (all []any) {
	addresses := map[int][]string{} // by port offset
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

// durability describes the guarantee for an acknowledged write.
func durability(s *state.State, d *state.Database) string {
	where := "on the disk of one machine"
	switch len(d.Members) {
	case 0, 1:
	case 2:
		where = "on the disk of the primary's machine; the replica on the other machine lags slightly, and failover is manual"
	default:
		where = "on the disks of at least two machines"
	}
	when := "within a second"
	if d.Wanted.Sync == "no" {
		when = "when the operating system writes its cache, usually within 30 seconds"
	}
	if d.Wanted.Sync != "always" {
		return "An acknowledged write reaches the disks " + when + ", and a power failure before then can lose it. With aof_policy appendfsync-always, it is " + where + "."
	}
	return "An acknowledged write is " + where + "."
}
