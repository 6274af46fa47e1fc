package alerts

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math"
	"net/url"
	"reflect"
	"slices"
	"strings"

	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/manager/health"
	"github.com/quorate/quorate/manager/route"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

// In the API, alert settings are fields of the cluster object. This file separates them from the
// other fields of a request, applies them, and formats them for responses.

// alertSettings is the cluster's API field for the settings of cluster and machine alerts.
const alertSettings = "alert_settings"

// automaticTLS is a read-only field of the cluster that is true while smtp_tls_mode is not set.
// smtp_tls_mode can then read "none", although STARTTLS is used if the server offers it.
const automaticTLS = "smtp_tls_automatic"

// Wish is the alert-related part of a request to update the cluster.
type Wish struct {
	sender   map[string]json.RawMessage
	settings json.RawMessage
}

// senderFields returns the JSON field names of Sender.
func senderFields() (names []string) {
	for f := range reflect.TypeFor[Sender]().Fields() {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		names = append(names, name)
	}
	return names
}

// Split extracts the alert fields from a request to update the cluster, and returns the remaining
// body. It validates them on a copy of s, so that an invalid request changes nothing.
func Split(s *state.State, body []byte) (*Wish, []byte, error) {
	all := map[string]json.RawMessage{}
	if route.Decode(body, &all) != nil {
		return &Wish{}, body, nil // the parser of the remaining body reports the error
	}
	w := &Wish{sender: map[string]json.RawMessage{}, settings: all[alertSettings]}
	delete(all, alertSettings)
	delete(all, automaticTLS)
	for _, name := range senderFields() {
		if text, given := all[name]; given && string(text) != "null" {
			w.sender[name] = text
		}
		delete(all, name)
	}
	if _, err := w.edit(s.Clone()); err != nil {
		return nil, nil, err
	}
	rest, err := json.Marshal(all)
	return w, rest, err
}

// edit applies the update to s and returns its events.
func (w *Wish) edit(s *state.State) (happened []system.Event, err error) {
	if w.settings != nil && string(w.settings) != "null" {
		text, err := updateSettings(s, 0, w.settings)
		if err != nil {
			return nil, err
		}
		if text != "" {
			happened = append(happened, system.Event{Type: events.AlertSettings, Text: text})
		}
	}
	was := SenderOf(s)
	is := *was
	for _, name := range sortedKeys(w.sender) {
		if name == "alert_webhook_url" && string(w.sender[name]) == quoted(was.maskedWebhook()) {
			continue // the client sent back the masked URL
		}
		if err := json.Unmarshal(fmt.Appendf(nil, `{%q:%s}`, name, w.sender[name]), &is); err != nil {
			return nil, state.Invalid("invalid_param", "%s: invalid value %.40s", name, w.sender[name])
		}
	}
	if is.Host != was.Host && is.Password == was.Password && w.sender["smtp_password"] == nil {
		is.Password = "" // do not send the old server's password to the new one
	}
	if is.Webhook != was.Webhook && w.sender["alert_webhook_token"] == nil {
		is.Token = ""
	}
	if is.simplify(); reflect.DeepEqual(*was, is) {
		return happened, nil
	}
	if problem := is.check(); problem != nil {
		return nil, problem
	}
	if err := retryNow(s); err != nil {
		return nil, err
	}
	if text := is.differs(was); text != "" {
		happened = append(happened, system.Event{Type: events.AlertSettings, Text: text})
	}
	return append([]system.Event{}, happened...), s.SetOther(senderField, &is)
}

// Store commits the update.
func (w *Wish) Store(ctx context.Context, c Cluster, who string) error {
	if w.settings == nil && len(w.sender) == 0 {
		return nil
	}
	_, err := c.Change(ctx, who, w.edit)
	return err
}

// simplify clears values that equal the defaults. Clients send back the values that they have read,
// which would otherwise become explicit settings.
func (o *Sender) simplify() {
	if o.Mail != nil && *o.Mail {
		o.Mail = nil
	}
	if o.Port == (&Sender{TLS: o.TLS, Username: o.Username}).port() {
		o.Port = 0
	}
}

func quoted(text string) string {
	b, err := json.Marshal(text)
	if err != nil {
		return "" // unreachable: a string always marshals
	}
	return string(b)
}

// maskedWebhook returns the webhook's URL without its path, which often contains a secret.
func (o *Sender) maskedWebhook() string {
	u, err := url.Parse(o.Webhook)
	if err != nil || o.Webhook == "" {
		return ""
	}
	return u.Scheme + "://" + u.Host + "/..."
}

// differs describes the changed fields for the log, without the values of secrets.
func (o *Sender) differs(was *Sender) string {
	var all []string
	shown, before := o.shown(), was.shown()
	for _, name := range sortedKeys(shown) {
		if shown[name] != before[name] {
			all = append(all, fmt.Sprintf("%s %s, was %s", name, cmp.Or(fmt.Sprint(shown[name]), "not set"), cmp.Or(fmt.Sprint(before[name]), "not set")))
		}
	}
	if o.Password != was.Password {
		all = append(all, "smtp_password changed")
	}
	if o.CACert != was.CACert {
		all = append(all, "smtp_ca_cert changed")
	}
	if o.Token != was.Token || o.Webhook != was.Webhook && o.maskedWebhook() == was.maskedWebhook() {
		all = append(all, "webhook changed")
	}
	return strings.Join(all, "; ")
}

func (o *Sender) shown() map[string]any {
	return map[string]any{"email_alerts": o.mails(), "email_from": o.From, "smtp_host": o.Host, "smtp_port": o.port(), "smtp_tls_mode": cmp.Or(o.mode(), plain), "smtp_username": o.Username, "alert_webhook_url": o.maskedWebhook()}
}

// Shown returns the alert-related fields of the API's cluster object.
func Shown(s *state.State) map[string]any {
	all, settings := SenderOf(s).shown(), map[string]any{}
	for _, a := range health.Alerts {
		if a.Scope == health.OfDatabase {
			continue
		}
		threshold, on := Of(s)(a, 0)
		if settings[a.Name] = any(on); a.Units != "" {
			settings[a.Name] = map[string]any{"enabled": on, "threshold": number(threshold)}
		}
	}
	all[alertSettings] = settings
	all["smtp_ca_cert"], all[automaticTLS] = SenderOf(s).CACert, SenderOf(s).TLS == opportunisticTLS
	return all
}

// namesOf returns the names of database alerts or, for database 0, of cluster and machine alerts.
func namesOf(database int) (names []string) {
	for _, a := range health.Alerts {
		if (a.Scope == health.OfDatabase) == (database != 0) {
			names = append(names, a.Name)
		}
	}
	slices.Sort(names)
	return names
}

// round rounds a measurement to one decimal place for display.
func round(f float64) float64 { return math.Round(10*f) / 10 }
