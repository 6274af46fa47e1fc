package alerts

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/manager/health"
	"github.com/quorate/quorate/manager/route"
	"github.com/quorate/quorate/manager/state"
)

// This file implements POST /v1/cluster/alerts/test ("quorate manager alerts test"), with which an
// operator checks the mail and webhook settings before a real alert depends on them. The API calls
// a delivery channel a "way".

// Step is the result of one stage of a test delivery.
type Step struct {
	Way  string `json:"way"`
	Step string `json:"step"`
	OK   bool   `json:"ok"`
	Text string `json:"description,omitempty"` // the error, if any
}

// test sends a test alert over the requested channel, or over all configured ones, and responds
// with the result of each step.
func test(r *route.Request) (any, error) {
	in := struct {
		Way   string `json:"way"`
		Email string `json:"email"`
	}{}
	if len(r.Body) > 0 {
		if err := r.Decode(&in); err != nil {
			return nil, err
		}
	}
	o, steps := SenderOf(r.State), []Step{}
	if in.Way != "" && in.Way != byMail.name && in.Way != byWebhook.name {
		return nil, state.Invalid("invalid_param", "way: %.40q must be mail or webhook", in.Way)
	}
	ctx, cancel := context.WithTimeout(r.Context(), sendTimeout)
	defer cancel()
	lines := []Line{{Name: "test", On: true, Since: time.Now(), Level: health.Info, Text: "This is a test alert. Alert delivery works."}}
	if in.Way == byMail.name || in.Way == "" && o.mails() {
		if !o.mails() {
			return nil, state.Invalid("config_error", "no mail server is configured, or mail alerts are disabled: set the cluster's smtp_host and email_alerts")
		}
		to := in.Email
		if u := r.State.Cluster.UserByID(r.Who.User); u != nil {
			to = cmp.Or(to, u.Email)
		}
		if ids := recipients(r.State, lines); to == "" && ids != nil { // the caller is the machine's owner
			to = r.State.Cluster.UserByID(ids[0]).Email
		}
		if !strings.Contains(to, "@") {
			return nil, state.Invalid("missing_field", "email is missing: name the recipient with --email, or subscribe a user to the cluster's alerts")
		}
		steps = append(steps, testMail(ctx, o, r.State.Cluster.Name, to, lines)...)
	}
	if in.Way == byWebhook.name || in.Way == "" && o.Webhook != "" {
		if o.Webhook == "" {
			return nil, state.Invalid("config_error", "no webhook is configured: set the cluster's alert_webhook_url")
		}
		subject, text := compose(r.State.Cluster.Name, lines)
		steps = append(steps, ended(byWebhook.name, []string{"hand over the message"}, postWebhook(ctx, o, &webhookPayload{ID: state.NewActionID(), Cluster: r.State.Cluster.Name, Text: subject + "\n\n" + text, Alerts: lines}))...)
	}
	if len(steps) == 0 {
		return nil, state.Invalid("config_error", "cannot send a test alert: no mail server or webhook is configured")
	}
	return map[string]any{"steps": steps}, nil
}

func testMail(ctx context.Context, o *Sender, cluster, to string, lines []Line) []Step {
	p, err := dial(ctx, o)
	if err == nil {
		defer p.close()
		subject, text := compose(cluster, lines)
		err = p.write(cluster, to, state.NewActionID(), subject, text)
	}
	return ended(byMail.name, p.steps, err)
}

// ended returns the results of the named steps. If err is not nil, the last step has failed.
func ended(way string, steps []string, err error) (all []Step) {
	for _, step := range steps {
		all = append(all, Step{Way: way, Step: step, OK: true})
	}
	if err != nil {
		last := &all[len(all)-1]
		last.OK, last.Text = false, fmt.Sprintf("%.*s", maxProblemBytes, events.Line(err.Error()))
	}
	return all
}
