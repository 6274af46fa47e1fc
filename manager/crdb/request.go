package crdb

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/regions/roster"
)

// An Active-Active database accepts writes in several clusters, each of which has one instance of
// it. Every cluster stores its description: the shared settings and the list of instances.
//
// This file parses and validates requests to /v1/crdbs, and applies them to a description. They use
// the objects of Redis Enterprise. Read-only fields are ignored, because clients send back what
// they have read.

// crdbObject is an Active-Active database in a request.
type crdbObject struct {
	GUID       string           `json:"guid"`
	Name       string           `json:"name"`
	Encryption *bool            `json:"encryption"`
	Config     config           `json:"default_db_config"`
	Instances  []instanceObject `json:"instances"`

	Causal   bool     `json:"causal_consistency"`
	Modules  []any    `json:"modules"`
	Volatile []string `json:"volatile_config_fields"`

	Local      any `json:"local_databases"`
	FeatureSet any `json:"featureset_version"`
	Protocol   any `json:"protocol_version"`
	ManagedBy  any `json:"managed_by"`
}

// instanceObject is an instance in a request.
type instanceObject struct {
	ID      int `json:"id"`
	Cluster struct {
		Name        string `json:"name"`
		URL         string `json:"url"`
		Credentials *login `json:"credentials"`
		Certificate any    `json:"certificate_auth"`
		Endpoint    string `json:"replication_endpoint"`
		SNI         string `json:"replication_tls_sni"`
	} `json:"cluster"`
	Compression *int   `json:"compression"`
	Config      config `json:"db_config"`
	Database    any    `json:"db_uid"`
}

// login holds the credentials of a user of a participating cluster.
type login struct {
	User     string `json:"username"`
	Password string `json:"password"`
}

// modification is a request to /updates.
type modification struct {
	CRDB        crdbObject       `json:"crdb"`
	Add         []instanceObject `json:"add_instances"`
	Remove      []int            `json:"remove_instances"`
	ForceRemove bool             `json:"force_remove"`
	// ForceRemove in Redis's API reference
	Dotted bool `json:"remove_instances.force_remove"`
	Force  bool `json:"force_update"`
}

// Limits on a description, which every machine of every participating cluster stores.
const (
	maxInstances        = 16
	maxDescriptionBytes = 256 << 10
)

var (
	guidForm    = regexp.MustCompile(`^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$`)
	nameForm    = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._:-]{0,252}$`)
	addressForm = regexp.MustCompile(`^[][A-Za-z0-9:._-]{1,255}:[0-9]{1,5}$`)
	hashForm    = regexp.MustCompile(`^([0-9a-f]{64})?$`)
)

// ownFields are the fields of /v1/bdbs that a description must not set. They are either derived
// from the description or private to one cluster.
var ownFields = []string{"uid", "region", "replica_sources", "replica_sync", "crdt", "crdt_guid", "crdt_replica_id", "tls_certificate", "tls_key"}

// edit applies a request to the task's description, except for the instances.
func (v *Service) edit(t *task, in *crdbObject) error {
	d := t.Wanted
	switch {
	case in.GUID != "" && in.GUID != d.GUID:
		return invalid("guid: cannot be changed from %s", d.GUID)
	case in.Causal:
		return unsupported("causal_consistency is not supported: use REGIONS TOKEN and REGIONS AWAIT to make a client wait for what it has seen in another region")
	case len(in.Modules) > 0:
		return unsupported("modules are not supported as a setting: every database has the built-in modules")
	case len(in.Volatile) > 0:
		return unsupported("volatile_config_fields is not supported: force_update sets all fields again")
	}
	fields, err := v.readConfig(in.Config)
	if err != nil {
		return err
	}
	if in.Encryption != nil && *in.Encryption != d.encrypted() {
		fields["tls_mode"] = quoted(map[bool]string{true: "enabled", false: "disabled"}[*in.Encryption])
	}
	d.Name, d.Config = cmp.Or(in.Name, d.Name), d.Config.with(fields)
	return nil
}

// readConfig converts request fields to their stored form: it drops nulls and hashes the password.
func (v *Service) readConfig(in config) (config, error) {
	fields := config{}.with(in)
	maps.DeleteFunc(fields, func(_ string, text json.RawMessage) bool { return string(text) == "null" })
	delete(fields, "oss_sharding") // keys are always sharded by hash slot
	if text, given := fields[passwordField]; given {
		var w state.Wanted
		if err := v.Read(fmt.Appendf(nil, `{%q:%s}`, passwordField, text), &w); err != nil {
			return nil, err
		}
		fields[passwordField] = quoted(strings.Join(w.Passwords, ""))
	}
	return fields, nil
}

// add appends instances to the task's description and returns their IDs.
func (v *Service) add(t *task, all []instanceObject) (ids []int, err error) {
	for _, in := range all {
		if in.Cluster.Name == "" || in.Cluster.URL == "" || in.Cluster.Credentials == nil && in.Cluster.Certificate == nil {
			return nil, invalid("the cluster of a new instance requires name, url and credentials")
		}
		d := t.Wanted
		d.LastID++
		if in.ID != 0 && in.ID != d.LastID {
			return nil, invalid("id: this instance will get the id %d; omit the field", d.LastID)
		}
		one := instance{ID: d.LastID, Name: in.Cluster.Name, Region: in.Cluster.Name}
		if roster.CheckName(one.Region) != nil {
			one.Region = fmt.Sprint("instance-", one.ID)
		}
		if err := v.editInstance(t, &one, &in); err != nil {
			return nil, err
		}
		d.Instances, ids = append(d.Instances, one), append(ids, one.ID)
	}
	return ids, nil
}

// editInstance applies a request to one instance, and keeps any credentials in the task.
func (v *Service) editInstance(t *task, one *instance, in *instanceObject) (err error) {
	c := &in.Cluster
	switch {
	case c.Certificate != nil:
		return unsupported("certificate_auth: not supported; use credentials with a password")
	case c.Endpoint != "" || c.SNI != "":
		return unsupported("replication_endpoint and replication_tls_sni are not supported: instances connect to each other at their machines' addresses")
	case c.Name != "" && c.Name != one.Name:
		return invalid("the cluster name of instance %d cannot be changed from %s", one.ID, one.Name)
	case in.Compression != nil && (*in.Compression < 0 || *in.Compression > 6):
		return invalid("compression must be between 0 and 6")
	}
	if l := c.Credentials; l != nil {
		if l.User == "" || l.Password == "" || len(l.User) > 255 || len(l.Password) > 255 {
			return invalid("credentials require a username and a password of at most 255 bytes each")
		}
		t.Logins[one.ID] = l
	}
	if c.URL != "" {
		if one.Address, err = addressOf(c.URL); err != nil {
			return err
		}
	}
	if in.Compression != nil {
		one.Compression = *in.Compression
	}
	fields, err := v.readConfig(in.Config)
	one.Config = one.Config.with(fields)
	return err
}

// apiPort is the default port of a cluster's URL.
const apiPort = "9443"

// addressOf returns the HOST:PORT of a cluster's URL. It accepts http://, which the example in
// Redis Enterprise's reference uses, but connections always use TLS.
func addressOf(text string) (string, error) {
	u, err := url.Parse(text)
	if err == nil && (u.Scheme == "https" || u.Scheme == "http") && u.User == nil && u.Hostname() != "" && strings.Trim(u.Path, "/")+u.RawQuery+u.Fragment == "" {
		port := cmp.Or(u.Port(), apiPort)
		if n, err := strconv.ParseUint(port, 10, 16); err == nil && n > 0 {
			return net.JoinHostPort(u.Hostname(), port), nil
		}
	}
	// Do not quote the URL: it may contain a password.
	return "", invalid("a cluster's url must have the form https://HOST:9443")
}

// check validates a description from a user or another cluster. Each cluster checks its own
// capacity separately. An instance may keep the expired client certificates that it has in was.
func (v *Service) check(d, was *description) error {
	text, err := json.Marshal(d)
	switch {
	case err != nil || len(text) > maxDescriptionBytes:
		return invalid("the configuration exceeds %d bytes", maxDescriptionBytes)
	case !guidForm.MatchString(d.GUID):
		return invalid("guid: %.40q is not a lowercase UUID; omit it to generate one", d.GUID)
	case !nameForm.MatchString(d.Name):
		return invalid("name: a name is required, and it may contain only letters, digits, '.', '_', ':' and '-'")
	case len(d.Instances) == 0 || len(d.Instances) > maxInstances:
		return invalid("a database must have 1 to %d instances", maxInstances)
	case len(d.Key) < 16:
		return invalid("the database has no key")
	}
	for i, in := range d.Instances {
		same := func(other instance) bool {
			return other.ID == in.ID || other.Name == in.Name || other.Region == in.Region || other.Address == in.Address
		}
		switch {
		case in.ID < 1 || !nameForm.MatchString(in.Name) || !addressForm.MatchString(in.Address):
			return invalid("instance %d: the cluster's name and host may contain only letters, digits, '.', '_', ':' and '-'", in.ID)
		case slices.ContainsFunc(d.Instances[:i], same):
			return invalid("%s: another instance has the same name or url, but a cluster can hold only one instance", in.Name)
		case in.Config["tls_mode"] != nil:
			return invalid("tls_mode must be set in default_db_config: either all instances use TLS or none does")
		}
		w, err := v.wanted(d, &in, "")
		if err != nil {
			return err
		}
		w.Port = cmp.Or(w.Port, state.FirstPort) // a placeholder if the cluster will choose the port
		var before state.Wanted
		if old := was.instance(in.ID); old != nil {
			before, _ = v.wanted(was, old, "") // After an error, it lacks certificates at worst.
		}
		if problem := w.CheckChange(&before); problem != nil {
			return problem
		}
	}
	return nil
}

// wanted returns the database configuration of a new instance. of is the address of the region to
// sync from, or "" for the first region.
func (v *Service) wanted(d *description, in *instance, of string) (state.Wanted, error) {
	w := v.Defaults
	w.Eviction = "noeviction" // a key evicted by one instance is lost in all
	err := v.apply(d.configOf(in), &w)
	w.Region = state.Region{Name: in.Region, Of: of, Secret: d.Secret, Open: string(d.configOf(in)[passwordField]) == `""`}
	return w, err
}

// apply sets the fields on a database's desired configuration.
func (v *Service) apply(fields config, w *state.Wanted) error {
	for _, name := range ownFields {
		if fields[name] != nil {
			return invalid("%s cannot be set for an Active-Active database", name)
		}
	}
	fields = maps.Clone(fields)
	if text, given := fields[passwordField]; given {
		var hash string
		if json.Unmarshal(text, &hash) != nil || !hashForm.MatchString(hash) {
			return invalid("%s is not a valid password hash", passwordField)
		}
		if w.Passwords, w.Region.Open = nil, hash == ""; hash != "" {
			w.Passwords = []string{hash}
		}
		delete(fields, passwordField)
	}
	text, err := json.Marshal(fields)
	if err != nil {
		return err
	}
	return v.Read(text, w)
}
