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

// byWebhook is the webhook channel. Slack, Mattermost, Rocket.Chat and Teams display the payload's
// "text" field; the other fields are for programs.
var byWebhook = channel{
	name:  "webhook",
	ready: func(o *Sender) bool { return o.Webhook != "" },
	to:    func(*state.State, []Line) []int { return []int{0} },
	connect: func(context.Context, *state.State) (sendFunc, func(), error) {
		return func(ctx context.Context, s *state.State, m *message, _ int) error {
			subject, text := composeFor(s, m.Lines)
			return postWebhook(ctx, SenderOf(s), &webhookPayload{ID: m.ID, Cluster: s.Cluster.Name, Text: subject + "\n\n" + text, Alerts: m.Lines})
		}, func() {}, nil
	},
}

// webhookPayload is the JSON body of a webhook request.
type webhookPayload struct {
	ID      string `json:"id"` // unchanged on retries, for deduplication
	Cluster string `json:"cluster"`
	Text    string `json:"text"`
	Alerts  []Line `json:"alerts"`
}

// markup escapes the characters that chat systems interpret as links and mentions.
var markup = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;")

var poster = &http.Client{
	Timeout: sendTimeout,
	// A redirected request would lose its body.
	CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	Transport:     &http.Transport{Proxy: http.ProxyFromEnvironment, TLSHandshakeTimeout: 10 * time.Second, DisableKeepAlives: true},
}

// postWebhook delivers one message. The statuses 400, 404 and 410 are permanent failures.
func postWebhook(ctx context.Context, o *Sender, p *webhookPayload) error {
	p.Text = markup.Replace(p.Text)
	body, err := json.Marshal(p)
	if err != nil {
		return &permanentError{err}
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, o.Webhook, bytes.NewReader(body))
	if err != nil {
		return &permanentError{errors.New("alert_webhook_url is not a valid URL")}
	}
	r.Header.Set("Content-Type", "application/json")
	if o.Token != "" {
		r.Header.Set("Authorization", "Bearer "+o.Token)
	}
	answer, err := poster.Do(r)
	if err != nil {
		if u := (*url.Error)(nil); errors.As(err, &u) { // its text contains the secret URL
			err = u.Err
		}
		return fmt.Errorf("webhook at %s: %w", r.URL.Host, err)
	}
	defer answer.Body.Close()
	if answer.StatusCode/100 == 2 {
		return nil
	}
	said, _ := io.ReadAll(io.LimitReader(answer.Body, 200)) // best effort, for the error message
	err = fmt.Errorf("webhook at %s returned %s: %s", r.URL.Host, answer.Status, events.Line(strings.TrimSpace(string(said))))
	if answer.StatusCode == http.StatusNotFound || answer.StatusCode == http.StatusGone || answer.StatusCode == http.StatusBadRequest {
		return &permanentError{err}
	}
	return err
}
