package tool

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"regexp"
	"strconv"
	"strings"

	"github.com/quorate/quorate/manager/remote"
)

// "quorate crdb-cli" imitates Redis Enterprise's tool for active-active databases (CRDBs), which
// have a writable instance in each of several clusters. This file converts its database options
// into a request to the manager's REST API. Some unsupported options are rejected here. Others are
// passed on, so that the manager can explain why it rejects their values.

// crdbRequest collects the fields of the request.
type crdbRequest struct {
	top, config map[string]any // Top-level fields, and those of default_db_config.
	given       map[string]any // From --default-db-config; config overrides it.
	instances   []map[string]any
	compression *int
}

// object returns the request body without the instances.
func (w *crdbRequest) object() map[string]any {
	maps.Copy(w.given, w.config)
	w.top["default_db_config"] = w.given
	return w.top
}

// compressed returns the instances with --compression applied to each.
func (w *crdbRequest) compressed() []map[string]any {
	for _, in := range w.instances {
		in["compression"] = w.compression
	}
	return w.instances
}

func asText(text string) (any, error) { return text, nil }

func asBytes(text string) (any, error) { return parseMemory(strings.ToLower(text)) }

func asNumber(text string) (any, error) {
	n, err := strconv.Atoi(text)
	if err != nil {
		return nil, errors.New("expected a number")
	}
	return n, nil
}

func asBool(text string) (any, error) {
	is, known := map[string]bool{"true": true, "yes": true, "false": false, "no": false}[strings.ToLower(text)]
	if !known {
		return nil, errors.New("expected true or false")
	}
	return is, nil
}

// settings adds the options of create, or those of update.
func (c *crdbCall) settings(create bool) *crdbRequest {
	w := &crdbRequest{top: map[string]any{}, config: map[string]any{}, given: map[string]any{}}
	field := func(of map[string]any, name, usage string, read func(string) (any, error)) {
		c.option(name, usage, func(text string) (err error) {
			of[strings.ReplaceAll(name, "-", "_")], err = read(text)
			return err
		})
	}
	refused := func(why string, names ...string) {
		for _, name := range names {
			c.option(name, "Not supported, whatever the `value`: "+why, func(string) error { return errors.New("not supported: " + why) })
		}
	}
	field(w.config, "memory-size", "Limit each instance's memory to `SIZE`, such as 1gb", asBytes)
	field(w.config, "eviction-policy", "Eviction `policy`, initially noeviction. A key that one instance evicts is deleted from all", asText)
	field(w.config, "oss-cluster", "Accepted for compatibility; the `value` must be false", asBool)
	field(w.top, "causal-consistency", "Accepted for compatibility; the `value` must be false", asBool)
	field(w.top, "encryption", "Use TLS between instances and for clients (`boolean`)", asBool)
	refused("all data is in memory", "bigstore-ram-size")
	c.compression(w)
	c.option("default-db-config", "Set fields of /v1/bdbs for all instances, as a `JSON` object", func(text string) error { return w.read([]byte(text)) })
	c.option("default-db-config-file", "Read --default-db-config from `FILE`", func(path string) error {
		text, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		return w.read(text)
	})
	if !create {
		refused("there are no modules to choose, because every database has the built-in ones", "update-module", "update-db-config-modules")
		refused("instances negotiate their features automatically", "featureset-version")
		return w
	}
	field(w.config, "port", "The database's `port` in all clusters. By default, each cluster chooses one", asNumber)
	field(w.config, "replication", "Run each instance on three machines, or two if its cluster has only two (`boolean`)", asBool)
	field(w.config, "sharding", "Allow more than one shard (`boolean`)", asBool)
	field(w.config, "shards-count", "The `number` of shards in each instance", asNumber)
	field(w.config, "oss-sharding", "Accepted for compatibility (`boolean`); keys are always divided by hash slot", asBool)
	field(w.config, "proxy-policy", "Accepted for compatibility; with any `policy`, every machine accepts clients", asText)
	field(w.config, "bigstore", "Accepted for compatibility; the `value` must be false", asBool)
	refused("there are no modules to choose, because every database has the built-in ones", "with-module")
	refused("keys are divided by their hash slots, with {tags}", "shard-key-regex")
	c.option("password", "The `password` that clients must use", func(text string) error {
		w.config["authentication_redis_pass"] = text
		return nil
	})
	return w
}

func (w *crdbRequest) read(text []byte) error {
	var fields map[string]json.RawMessage
	if json.Unmarshal(text, &fields) != nil {
		return errors.New(`expected a JSON object, such as {"shards_count": 2}`)
	}
	for name, value := range fields {
		w.given[name] = value
	}
	return nil
}

func (c *crdbCall) compression(w *crdbRequest) {
	c.option("compression", "Compression `level` from 0 to 6. It is displayed, but has no effect", func(text string) error {
		n, err := strconv.Atoi(text)
		w.compression = &n
		return err
	})
}

// instances adds --instance, which names a participating cluster.
func (c *crdbCall) instances(w *crdbRequest) {
	c.option("instance", "A participating cluster, as a `list` of the form fqdn=HOST,username=EMAIL,password=PASSWORD. Add url=https://HOST:PORT if its API is not at that name and port 9443. Can be repeated", func(text string) error {
		parts, cluster, err := clusterOf(text)
		if err != nil || parts["fqdn"] == "" {
			return cmp.Or(err, errors.New("fqdn= is missing"))
		}
		cluster["url"] = cmp.Or(parts["url"], "https://"+net.JoinHostPort(parts["fqdn"], remote.Port))
		w.instances = append(w.instances, map[string]any{"cluster": cluster})
		return nil
	})
}

// credentials adds --credentials, which gives the login for an instance's cluster.
func (c *crdbCall) credentials(w *crdbRequest) {
	c.option("credentials", "Credentials for this update, as a `list` of the form id=NUMBER,username=EMAIL,password=PASSWORD. They are optional, and are not stored", func(text string) error {
		parts, cluster, err := clusterOf(text)
		if err != nil {
			return err
		}
		id, err := strconv.Atoi(parts["id"])
		if err != nil {
			return errors.New("id= must be the number of an instance")
		}
		w.instances = append(w.instances, map[string]any{"id": id, "cluster": cluster})
		return nil
	})
}

// partName matches the start of a NAME=VALUE pair. Other commas belong to a value, such as a
// password.
var partName = regexp.MustCompile(`(?:^|,)(id|fqdn|url|username|password|replication_endpoint|replication_tls_sni|client_cert|client_key|trusted_ca)=`)

// clusterOf parses NAME=VALUE pairs, and also returns them as the API's cluster object.
func clusterOf(text string) (parts map[string]string, cluster map[string]any, err error) {
	found := partName.FindAllStringSubmatchIndex(text, -1)
	if len(found) == 0 || found[0][0] != 0 {
		return nil, nil, errors.New("expected NAME=VALUE pairs separated by commas, such as username=EMAIL")
	}
	parts = map[string]string{}
	for i, at := range found {
		name, end := text[at[2]:at[3]], len(text)
		if i+1 < len(found) {
			end = found[i+1][0]
		}
		if _, twice := parts[name]; twice {
			return nil, nil, fmt.Errorf("%s= is given twice", name)
		}
		parts[name] = text[at[1]:end]
	}
	if parts["client_cert"]+parts["client_key"]+parts["trusted_ca"] != "" {
		return nil, nil, errors.New("client certificates are not supported: give username= and password=")
	}
	return parts, map[string]any{
		"name": parts["fqdn"], "url": parts["url"], "replication_endpoint": parts["replication_endpoint"], "replication_tls_sni": parts["replication_tls_sni"],
		"credentials": map[string]string{"username": parts["username"], "password": parts["password"]},
	}, nil
}
