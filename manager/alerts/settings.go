package alerts

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"strconv"

	"github.com/quorate/quorate/manager/health"
	"github.com/quorate/quorate/manager/state"
)

// Setting is what somebody has chosen for an alert.
type Setting struct {
	Enabled bool `json:"enabled"`
	// Threshold is in the alert's units; 0: the usual one.
	Threshold float64 `json:"threshold,omitempty"`
}

// settingsField begins the names of fields with settings: of a database, or with 0 those of the cluster and its machines.
const settingsField = "alertsettings:"

func chosen(s *state.State, database int) map[string]Setting {
	all := map[string]Setting{}
	s.Other(settingsField+strconv.Itoa(database), &all)
	return all
}

// Configuration returns everything that requests can set for the alerts of a database, or with 0
// of the cluster. It includes secrets, and is meant to be hashed.
func Configuration(s *state.State, database int) any {
	if database != 0 {
		return chosen(s, database)
	}
	return []any{chosen(s, 0), SenderOf(s)}
}

// Of returns the settings of a cluster.
func Of(s *state.State) health.Settings {
	known := map[int]map[string]Setting{}
	return func(a *health.Alert, database int) (threshold float64, on bool) {
		if known[database] == nil {
			known[database] = chosen(s, database)
		}
		threshold, on = health.Usual(a, database)
		if one, is := known[database][a.Name]; is {
			on = one.Enabled
			if one.Threshold > 0 {
				threshold = one.Threshold
			}
		}
		return threshold, on
	}
}

// wish is what a request says of an alert: true, false, or an object. The threshold is a text, but many send a number.
type wish struct {
	Enabled   *bool
	Threshold *float64
}

func (w *wish) UnmarshalJSON(b []byte) error {
	if json.Unmarshal(b, &w.Enabled) == nil {
		return nil
	}
	var in struct {
		Enabled   *bool           `json:"enabled"`
		Threshold json.RawMessage `json:"threshold"`
		// Requests may bring back what they have got.
		State, Severity, Time, Value, Units json.RawMessage
	}
	if json.Unmarshal(b, &in) != nil {
		return fmt.Errorf(`%.80s isn't true, false or {"enabled":true,"threshold":"80"}`, b)
	}
	w.Enabled = in.Enabled
	text := string(bytes.Trim(in.Threshold, `"`))
	if text == "" || text == "null" {
		return nil
	}
	n, err := strconv.ParseFloat(text, 64)
	if err != nil || n < 0 || math.IsNaN(n) || n > 1e15 {
		return fmt.Errorf("threshold: %.40q isn't a number above 0", text)
	}
	if n > 0 { // 0 is how one is shown that nobody has chosen
		w.Threshold = &n
	}
	return nil
}

// choose changes the settings of a database, or with 0 of the cluster and its machines, and says what is different.
func choose(s *state.State, database int, body []byte) (changed string, err error) {
	wishes := map[string]json.RawMessage{}
	if json.Unmarshal(body, &wishes) != nil || wishes == nil {
		return "", state.Invalid("invalid_param", `alert settings are an object such as {"%s":{"enabled":true,"threshold":"80"}}`, namesOf(database)[0])
	}
	all := chosen(s, database)
	for _, name := range sortedKeys(wishes) {
		a := health.AlertNamed(name)
		if a == nil || (a.Scope == health.OfDatabase) != (database != 0) {
			if known := absent[name]; known != "" && isOff(wishes[name]) {
				continue
			} else if known != "" {
				return "", state.Invalid("invalid_param", "%s can't be had: %s", name, known)
			}
			if a != nil && database == 0 {
				return "", state.Invalid("invalid_param", "%s: each database has its own: POST /v1/bdbs/alerts/{uid}, or --database", name)
			}
			return "", state.Invalid("invalid_param", "%.60q isn't an alert here, but %v", name, namesOf(database))
		}
		w := wish{}
		if string(wishes[name]) == "null" {
			continue
		}
		if err := w.UnmarshalJSON(wishes[name]); err != nil {
			return "", state.Invalid("invalid_param", "%s: %v", name, err)
		}
		threshold, on := Of(s)(a, database)
		now := Setting{Enabled: on, Threshold: all[name].Threshold}
		if w.Enabled != nil {
			now.Enabled = *w.Enabled
		}
		if w.Threshold != nil {
			now.Threshold = *w.Threshold
		}
		switch {
		case w.Threshold != nil && a.Units == "":
			now.Threshold = 0 // clients send one for each
		case a.Units == "%" && now.Threshold > 100:
			return "", state.Invalid("invalid_param", "%s: threshold: %v %% is more than all", name, now.Threshold)
		case a.Units != "" && now.Enabled && now.Threshold == 0 && a.Threshold == 0:
			return "", state.Invalid("invalid_param", "%s: threshold is missing, in %s", name, a.Units)
		}
		before := Setting{Enabled: on, Threshold: threshold}
		all[name] = now
		if after := (Setting{Enabled: now.Enabled, Threshold: max(now.Threshold, 0)}); after.Threshold == 0 {
			now.Threshold = a.Threshold
		}
		if now != before {
			changed += fmt.Sprintf("; %s %s, was %s", name, now.text(a), before.text(a))
		}
	}
	if changed == "" {
		return "", nil
	}
	return changed[2:], s.SetOther(settingsField+strconv.Itoa(database), all)
}

func (o Setting) text(a *health.Alert) string {
	switch {
	case !o.Enabled:
		return "off"
	case a.Units == "":
		return "on"
	}
	return fmt.Sprintf("from %s %s on", number(o.Threshold), a.Units)
}

// number writes a threshold as the API does.
func number(f float64) string { return strconv.FormatFloat(f, 'f', -1, 64) }

func isOff(text json.RawMessage) bool {
	w := wish{}
	return w.UnmarshalJSON(text) == nil && (w.Enabled == nil || !*w.Enabled)
}

// absent are alerts of Redis Enterprise that have no meaning here, and why. To switch them off is no mistake.
var absent = map[string]string{
	"node_free_flash": "there is no flash memory", "cluster_flash_overcommit": "there is no flash memory", "cluster_license_about_to_expire": "there is no licence",
	"cluster_users_count_approaches_limit": "users have no limit", "cluster_ocsp_query_failed": "there is no OCSP", "cluster_ocsp_status_revoked": "there is no OCSP",
	"cluster_internal_bdb": "bdb_not_served and status say it", "node_internal_certs_about_to_expire": "managers renew them by themselves",
	"bdb_crdt_src_high_syncer_lag": "bdb_replica_src_high_syncer_lag is for all regions", "bdb_crdt_src_syncer_general_error": "bdb_replica_src_syncer_general_error is for all regions",
	"bdb_crdt_src_syncer_connection_error": "bdb_replica_src_syncer_connection_error is for all regions",
	"bdb_ram_dataset_overhead":             "there is no flash memory", "bdb_ram_values": "there is no flash memory",
	"bdb_shard_num_ram_values":   "there is no flash memory",
	"cluster_node_remove_failed": "it is an event, which the log has", "cluster_node_remove_abort_completed": "it is an event, which the log has",
	"cluster_node_remove_abort_failed": "it is an event, which the log has",
}
