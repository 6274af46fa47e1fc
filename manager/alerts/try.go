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

// Step is a part of reaching somebody, and how it went.
type Step struct {
	Way  string `json:"way"`
	Step string `json:"step"`
	OK   bool   `json:"ok"`
	Text string `json:"description,omitempty"` // why not
}

// test sends a message that says that it is one, by all ways that there are or the one that the request names, and answers which step fails.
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
	ctx, cancel := context.WithTimeout(r.Context(), sendsIn)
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
		if ids := readers(r.State, lines); to == "" && ids != nil { // the caller is the machine's owner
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
		steps = append(steps, ended(byWebhook.name, []string{"hand over the message"}, hand(ctx, o, &posted{ID: state.NewActionID(), Cluster: r.State.Cluster.Name, Text: subject + "\n\n" + text, Alerts: lines}))...)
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

// ended returns steps of which the last has ended with an error or none.
func ended(way string, steps []string, err error) (all []Step) {
	for _, step := range steps {
		all = append(all, Step{Way: way, Step: step, OK: true})
	}
	if err != nil {
		last := &all[len(all)-1]
		last.OK, last.Text = false, fmt.Sprintf("%.*s", mostProblem, events.Line(err.Error()))
	}
	return all
}
