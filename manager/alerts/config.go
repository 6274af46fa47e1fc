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

// The settings of alerts are fields of the cluster in the API, beside those of others. So a request is read in two parts.

// alertSettings is the field of the cluster with the settings of its own and its machines' alerts.
const alertSettings = "alert_settings"

// automaticTLS is a read-only field of the cluster that is true while smtp_tls_mode is not set.
// smtp_tls_mode can then read "none", although STARTTLS is used if the server offers it.
const automaticTLS = "smtp_tls_automatic"

// Wish is what a request to change the cluster says of alerts.
type Wish struct {
	sender   map[string]json.RawMessage
	settings json.RawMessage
}

// senderFields are those of the cluster that say how people are reached.
func senderFields() (names []string) {
	for f := range reflect.TypeFor[Sender]().Fields() {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		names = append(names, name)
	}
	return names
}

// Split takes what is about alerts out of a request to change the cluster, and returns the rest. A problem with it is found before anything is changed.
func Split(s *state.State, body []byte) (*Wish, []byte, error) {
	all := map[string]json.RawMessage{}
	if route.Decode(body, &all) != nil {
		return &Wish{}, body, nil // who reads the rest says what is wrong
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

// edit has a state say what is wanted, and returns what has happened.
func (w *Wish) edit(s *state.State) (happened []system.Event, err error) {
	if w.settings != nil && string(w.settings) != "null" {
		text, err := choose(s, 0, w.settings)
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
		if name == "alert_webhook_url" && string(w.sender[name]) == quoted(was.hook()) {
			continue // it is what the answer had
		}
		if err := json.Unmarshal(fmt.Appendf(nil, `{%q:%s}`, name, w.sender[name]), &is); err != nil {
			return nil, state.Invalid("invalid_param", "%s: invalid value %.40s", name, w.sender[name])
		}
	}
	if is.Host != was.Host && is.Password == was.Password && w.sender["smtp_password"] == nil {
		is.Password = "" // it belongs to the other server, which would get it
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
	if err := hurry(s); err != nil {
		return nil, err
	}
	if text := is.differs(was); text != "" {
		happened = append(happened, system.Event{Type: events.AlertSettings, Text: text})
	}
	return append([]system.Event{}, happened...), s.SetOther(senderField, &is)
}

// Store changes what the request says.
func (w *Wish) Store(ctx context.Context, c Cluster, who string) error {
	if w.settings == nil && len(w.sender) == 0 {
		return nil
	}
	_, err := c.Change(ctx, who, w.edit)
	return err
}

// simplify leaves out what is so anyway, and stands there as clients send back what they have got.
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
		return "" // never: it is a text
	}
	return string(b)
}

// hook returns the webhook as it is shown: the path of such an address often is its password.
func (o *Sender) hook() string {
	u, err := url.Parse(o.Webhook)
	if err != nil || o.Webhook == "" {
		return ""
	}
	return u.Scheme + "://" + u.Host + "/..."
}

// differs says what is different from before, for the log. Of passwords it only says that they are.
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
	if o.Token != was.Token || o.Webhook != was.Webhook && o.hook() == was.hook() {
		all = append(all, "webhook changed")
	}
	return strings.Join(all, "; ")
}

func (o *Sender) shown() map[string]any {
	return map[string]any{"email_alerts": o.mails(), "email_from": o.From, "smtp_host": o.Host, "smtp_port": o.port(), "smtp_tls_mode": cmp.Or(o.mode(), plain), "smtp_username": o.Username, "alert_webhook_url": o.hook()}
}

// Shown returns the fields of the cluster that are about alerts.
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
	all["smtp_ca_cert"], all[automaticTLS] = SenderOf(s).CACert, SenderOf(s).TLS == ifThere
	return all
}

// namesOf returns the alerts of databases or, with 0, of the cluster and its machines.
func namesOf(database int) (names []string) {
	for _, a := range health.Alerts {
		if (a.Scope == health.OfDatabase) == (database != 0) {
			names = append(names, a.Name)
		}
	}
	slices.Sort(names)
	return names
}

// round leaves of a measured value what people want to read.
func round(f float64) float64 { return math.Round(10*f) / 10 }
