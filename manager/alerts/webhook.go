package alerts

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/manager/state"
)

// byWebhook is the way of other programs and chat systems. Slack, Mattermost, Rocket.Chat and Teams show the field text; programs read the rest.
var byWebhook = way{
	name:  "webhook",
	ready: func(o *Sender) bool { return o.Webhook != "" },
	to:    func(*state.State, []Line) []int { return []int{0} },
	connect: func(context.Context, *state.State) (sending, func(), error) {
		return func(ctx context.Context, s *state.State, m *message, _ int) error {
			subject, text := composeFor(s, m.Lines)
			return hand(ctx, SenderOf(s), &posted{ID: m.ID, Cluster: s.Cluster.Name, Text: subject + "\n\n" + text, Alerts: m.Lines})
		}, func() {}, nil
	},
}

// posted is what a webhook gets.
type posted struct {
	ID      string `json:"id"` // the same if it comes twice
	Cluster string `json:"cluster"`
	Text    string `json:"text"`
	Alerts  []Line `json:"alerts"`
}

// markup is what chat systems take for links and calls to everybody. They show these words as the characters.
var markup = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;")

var poster = &http.Client{
	Timeout: sendsIn,
	// A request that is sent on would lose its body.
	CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	Transport:     &http.Transport{Proxy: http.ProxyFromEnvironment, TLSHandshakeTimeout: 10 * time.Second, DisableKeepAlives: true},
}

// hand hands a message over.
func hand(ctx context.Context, o *Sender, p *posted) error {
	p.Text = markup.Replace(p.Text)
	body, err := json.Marshal(p)
	if err != nil {
		return &final{err}
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, o.Webhook, bytes.NewReader(body))
	if err != nil {
		return &final{errors.New("alert_webhook_url is not a valid URL")}
	}
	r.Header.Set("Content-Type", "application/json")
	if o.Token != "" {
		r.Header.Set("Authorization", "Bearer "+o.Token)
	}
	answer, err := poster.Do(r)
	if err != nil {
		if u := (*url.Error)(nil); errors.As(err, &u) { // its text has the address, which is a secret
			err = u.Err
		}
		return fmt.Errorf("webhook at %s: %w", r.URL.Host, err)
	}
	defer answer.Body.Close()
	if answer.StatusCode/100 == 2 {
		return nil
	}
	said, _ := io.ReadAll(io.LimitReader(answer.Body, 200)) // what it says helps, if it says anything
	err = fmt.Errorf("webhook at %s returned %s: %s", r.URL.Host, answer.Status, events.Line(strings.TrimSpace(string(said))))
	if answer.StatusCode == http.StatusNotFound || answer.StatusCode == http.StatusGone || answer.StatusCode == http.StatusBadRequest {
		return &final{err}
	}
	return err
}
