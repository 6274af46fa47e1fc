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

// This file stores which alerts users have enabled and with which thresholds, and applies the API
// requests that change this. Package health defines the alerts, and the defaults for those without
// a stored setting.

// Setting is the user's configuration of one alert.
type Setting struct {
	Enabled bool `json:"enabled"`
	// Threshold is in the alert's units. A stored 0 stands for the default.
	Threshold float64 `json:"threshold,omitempty"`
}

// settingsField prefixes the state fields with alert settings. The suffix is a database ID, or 0
// for the cluster and its machines.
const settingsField = "alertsettings:"

func storedSettings(s *state.State, database int) map[string]Setting {
	all := map[string]Setting{}
	s.Other(settingsField+strconv.Itoa(database), &all)
	return all
}

// Configuration returns everything that requests can set for the alerts of a database, or with 0
// of the cluster. It includes secrets, and is meant to be hashed.
func Configuration(s *state.State, database int) any {
	if database != 0 {
		return storedSettings(s, database)
	}
	return []any{storedSettings(s, 0), SenderOf(s)}
}

// Of returns a function that looks up an alert's threshold and whether it is enabled.
func Of(s *state.State) health.Settings {
	known := map[int]map[string]Setting{}
	return func(a *health.Alert, database int) (threshold float64, on bool) {
		if known[database] == nil {
			known[database] = storedSettings(s, database)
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

// settingUpdate is one alert's value in a request: true, false or an object. The API defines the
// threshold as a string, but many clients send a number.
type settingUpdate struct {
	Enabled   *bool
	Threshold *float64
}

func (w *settingUpdate) UnmarshalJSON(b []byte) error {
	if json.Unmarshal(b, &w.Enabled) == nil {
		return nil
	}
	var in struct {
		Enabled   *bool           `json:"enabled"`
		Threshold json.RawMessage `json:"threshold"`
		// Clients may send back these read-only fields.
		State, Severity, Time, Value, Units json.RawMessage
	}
	if json.Unmarshal(b, &in) != nil {
		return fmt.Errorf("invalid value %.80s: expected true, false or {\"enabled\":true,\"threshold\":\"80\"}", b)
	}
	w.Enabled = in.Enabled
	text := string(bytes.Trim(in.Threshold, `"`))
	if text == "" || text == "null" {
		return nil
	}
	n, err := strconv.ParseFloat(text, 64)
	if err != nil || n < 0 || math.IsNaN(n) || n > 1e15 {
		return fmt.Errorf("threshold: %.40q must be a number greater than 0", text)
	}
	if n > 0 { // responses show an unset threshold as 0
		w.Threshold = &n
	}
	return nil
}

// updateSettings applies a request to the alert settings of a database or, for database 0, of the
// cluster and its machines. It returns a description of the changes.
func updateSettings(s *state.State, database int, body []byte) (changed string, err error) {
	wishes := map[string]json.RawMessage{}
	if json.Unmarshal(body, &wishes) != nil || wishes == nil {
		return "", state.Invalid("invalid_param", "alert settings must be an object such as {\"%s\":{\"enabled\":true,\"threshold\":\"80\"}}", namesOf(database)[0])
	}
	all := storedSettings(s, database)
	for _, name := range sortedKeys(wishes) {
		a := health.AlertNamed(name)
		if a == nil || (a.Scope == health.OfDatabase) != (database != 0) {
			if known := unsupportedAlerts[name]; known != "" && isOff(wishes[name]) {
				continue
			} else if known != "" {
				return "", state.Invalid("invalid_param", "%s is not supported: %s", name, known)
			}
			if a != nil && database == 0 {
				return "", state.Invalid("invalid_param", "%s is set per database: use POST /v1/bdbs/alerts/{uid} or --database", name)
			}
			return "", state.Invalid("invalid_param", "unknown alert %.60q: expected one of %v", name, namesOf(database))
		}
		w := settingUpdate{}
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
			now.Threshold = 0 // clients also send thresholds for alerts that have none
		case a.Units == "%" && now.Threshold > 100:
			return "", state.Invalid("invalid_param", "%s: threshold: %v%% exceeds 100%%", name, now.Threshold)
		case a.Units != "" && now.Enabled && now.Threshold == 0 && a.Threshold == 0:
			return "", state.Invalid("invalid_param", "%s: a threshold is required, in %s", name, a.Units)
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
	return fmt.Sprintf("threshold %s %s", number(o.Threshold), a.Units)
}

// number formats a threshold for the API.
func number(f float64) string { return strconv.FormatFloat(f, 'f', -1, 64) }

func isOff(text json.RawMessage) bool {
	w := settingUpdate{}
	return w.UnmarshalJSON(text) == nil && (w.Enabled == nil || !*w.Enabled)
}

// unsupportedAlerts maps Redis Enterprise alerts that do not apply to Quorate to the reason.
// Requests that disable them are accepted.
var unsupportedAlerts = map[string]string{
	"node_free_flash": "Quorate does not use flash storage", "cluster_flash_overcommit": "Quorate does not use flash storage", "cluster_license_about_to_expire": "Quorate has no license key",
	"cluster_users_count_approaches_limit": "the number of users is not limited", "cluster_ocsp_query_failed": "Quorate does not use OCSP", "cluster_ocsp_status_revoked": "Quorate does not use OCSP",
	"cluster_internal_bdb": "use bdb_not_served and the cluster status instead", "node_internal_certs_about_to_expire": "managers renew their certificates automatically",
	"bdb_crdt_src_high_syncer_lag": "use bdb_replica_src_high_syncer_lag, which covers all regions", "bdb_crdt_src_syncer_general_error": "use bdb_replica_src_syncer_general_error, which covers all regions",
	"bdb_crdt_src_syncer_connection_error": "use bdb_replica_src_syncer_connection_error, which covers all regions",
	"bdb_ram_dataset_overhead":             "Quorate does not use flash storage", "bdb_ram_values": "Quorate does not use flash storage",
	"bdb_shard_num_ram_values":   "Quorate does not use flash storage",
	"cluster_node_remove_failed": "it is recorded as an event in the cluster log", "cluster_node_remove_abort_completed": "it is recorded as an event in the cluster log",
	"cluster_node_remove_abort_failed": "it is recorded as an event in the cluster log",
}
