package remote

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
)

// Alerts lists a cluster's active alerts (Held) and its notification channels (Ways): GET
// /v4/cluster/alerts.
type Alerts struct {
	Held []struct {
		Name       string `json:"alert"`
		Database   int    `json:"bdb_uid"`
		Machine    int    `json:"node_uid"`
		Since      string `json:"time"`
		Level      string `json:"severity"`
		Text       string `json:"text"`
		Action     string `json:"action"`
		Recovering bool   `json:"recovering,omitempty"`
	} `json:"alerts"`
	Ways     []string `json:"ways"`
	Problems []string `json:"problems"`
}

// AlertsPath is the API path of the active alerts.
const AlertsPath = "/v4/cluster/alerts"

// Alerts returns the active alerts.
func (c *Client) Alerts(ctx context.Context) (*Alerts, error) {
	a := &Alerts{}
	return a, c.Ask(ctx, http.MethodGet, AlertsPath, nil, a)
}

// Table formats the active alerts as a table.
func (a *Alerts) Table() *Table {
	t := &Table{Columns: []string{"SINCE", "SEVERITY", "ALERT", "DESCRIPTION"}}
	for _, one := range a.Held {
		if one.Recovering {
			one.Text = "The cause has ended. The alert was: " + one.Text
		}
		t.Rows = append(t.Rows, []string{one.Since, strings.ToUpper(one.Level), one.Name, strings.TrimSpace(one.Text + " " + one.Action)})
	}
	return t
}

// AlertSetting configures whether an alert is sent, and at which threshold.
type AlertSetting struct {
	Enabled   bool   `json:"enabled"`
	Threshold string `json:"threshold"`
}

// UnmarshalJSON also accepts a plain boolean, the form of an alert without a threshold.
func (a *AlertSetting) UnmarshalJSON(b []byte) error {
	if json.Unmarshal(b, &a.Enabled) == nil {
		return nil
	}
	type plain AlertSetting
	return json.Unmarshal(b, (*plain)(a))
}

// AlertSettings returns the settings of a database or, with 0, of the cluster and its machines.
func (c *Client) AlertSettings(ctx context.Context, database int) (all map[string]AlertSetting, err error) {
	if database != 0 {
		return all, c.Ask(ctx, http.MethodGet, fmt.Sprintf("/v1/bdbs/alerts/%d", database), nil, &all)
	}
	var cluster struct {
		Settings map[string]AlertSetting `json:"alert_settings"`
	}
	err = c.Ask(ctx, http.MethodGet, "/v1/cluster", nil, &cluster)
	return cluster.Settings, err
}

// SettingsTable formats alert settings as a table.
func SettingsTable(all map[string]AlertSetting) *Table {
	t := &Table{Columns: []string{"ALERT", "TOLD", "THRESHOLD"}}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		told, threshold := "off", all[name].Threshold
		if all[name].Enabled {
			told = "on"
		}
		if threshold == "" || threshold == "0" {
			threshold = "-"
		}
		t.Rows = append(t.Rows, []string{name, told, threshold})
	}
	return t
}

// SetAlerts changes alert settings. words maps alert names to "on", "off" or a threshold. If
// database is 0, it changes the cluster's settings, and also accepts fields such as smtp_host.
func (c *Client) SetAlerts(ctx context.Context, database int, words map[string]string) error {
	settings, fields := map[string]any{}, map[string]any{}
	for name, value := range words {
		switch {
		case name == "smtp_ca_cert": // the path of a PEM file
			text, err := file.read(value)
			if err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
			fields[name] = text
		case !strings.HasPrefix(name, "node_") && !strings.HasPrefix(name, "cluster_") && !strings.HasPrefix(name, "bdb_"):
			fields[name] = Value(name, value)
		case value == "on" || value == "off":
			settings[name] = map[string]any{"enabled": value == "on"}
		default:
			settings[name] = map[string]any{"enabled": true, "threshold": value}
		}
	}
	if database != 0 {
		maps.Copy(settings, fields)
		return c.Ask(ctx, http.MethodPost, fmt.Sprintf("/v1/bdbs/alerts/%d", database), settings, nil)
	}
	if len(settings) > 0 {
		fields["alert_settings"] = settings
	}
	return c.Ask(ctx, http.MethodPut, "/v1/cluster", fields, nil)
}

// AlertStep is the result of one step in delivering a test notification over a channel (Way).
type AlertStep struct {
	Way  string `json:"way"`
	Step string `json:"step"`
	OK   bool   `json:"ok"`
	Text string `json:"description"`
}

// TestAlerts sends a test notification over the channel named by way, or over all channels if way
// is empty.
func (c *Client) TestAlerts(ctx context.Context, way, email string) (steps []AlertStep, err error) {
	in, out := map[string]string{}, struct {
		Steps *[]AlertStep `json:"steps"`
	}{&steps}
	for name, value := range map[string]string{"way": way, "email": email} {
		if value != "" {
			in[name] = value
		}
	}
	return steps, c.Ask(ctx, http.MethodPost, "/v1/cluster/alerts/test", in, &out)
}
