package alerts

import (
	"cmp"
	"net"
	"net/mail"
	"net/url"
	"strings"

	"github.com/quorate/quorate/manager/state"
)

// Sender holds the SMTP and webhook settings. Its JSON names are fields of the API's cluster
// object, and follow Redis Enterprise.
type Sender struct {
	// Mail, if false, disables email even though a mail server is configured.
	Mail     *bool  `json:"email_alerts,omitempty"`
	From     string `json:"email_from,omitempty"`
	Host     string `json:"smtp_host,omitempty"` // "": no mail server
	Port     int    `json:"smtp_port,omitempty"` // 0: the default for the TLS mode
	TLS      string `json:"smtp_tls_mode,omitempty"`
	Username string `json:"smtp_username,omitempty"`
	Password string `json:"smtp_password,omitempty"`
	// CACert has the PEM certificates to trust for the mail server; "": the system's CAs.
	CACert string `json:"smtp_ca_cert,omitempty"`
	// Webhook is the URL to which messages are posted as JSON, or "". Token is its optional bearer
	// token.
	Webhook string `json:"alert_webhook_url,omitempty"`
	Token   string `json:"alert_webhook_token,omitempty"`
}

// senderField is the state field that holds the Sender.
const senderField = "alertsender"

// SenderOf returns a cluster's delivery settings.
func SenderOf(s *state.State) *Sender {
	o := &Sender{}
	s.Other(senderField, o)
	return o
}

// The values of smtp_tls_mode.
const (
	plain            = "none"
	startTLS         = "starttls"
	onlyTLS          = "tls"
	opportunisticTLS = "" // STARTTLS if offered; the default when there is no login to protect
)

// mails reports whether email is configured and enabled.
func (o *Sender) mails() bool { return o.Host != "" && (o.Mail == nil || *o.Mail) }

func (o *Sender) mode() string {
	if o.TLS == opportunisticTLS && o.Username != "" {
		return startTLS
	}
	return o.TLS
}

func (o *Sender) port() int {
	return cmp.Or(o.Port, map[string]int{plain: 25, opportunisticTLS: 25, startTLS: 587, onlyTLS: 465}[o.mode()])
}

// from returns the sender address of emails.
func (o *Sender) from(cluster string) string { return cmp.Or(o.From, "quorate@"+cluster) }

// check validates the settings.
func (o *Sender) check() *state.Problem {
	for name, text := range map[string]string{"smtp_host": o.Host, "smtp_username": o.Username, "smtp_password": o.Password, "alert_webhook_url": o.Webhook, "alert_webhook_token": o.Token} {
		if len(text) > 2000 || strings.ContainsFunc(text, func(r rune) bool { return r < ' ' || r == 0x7f }) {
			return state.Invalid("invalid_param", "%s: the value contains control characters or is longer than 2000 bytes", name)
		}
	}
	if _, err := o.tlsConfig(); err != nil {
		return state.Invalid("invalid_param", "%v", err)
	}
	if o.From != "" {
		if a, err := mail.ParseAddress(o.From); err != nil || len(o.From) > 300 || a.Address != o.From {
			return state.Invalid("invalid_param", "email_from: %.80q is not a valid email address, such as quorate@example.com", o.From)
		}
	}
	switch {
	case o.Host != "" && (strings.ContainsAny(o.Host, " /@[]") || strings.Contains(o.Host, ":") && net.ParseIP(o.Host) == nil):
		return state.Invalid("invalid_param", "smtp_host: %.80q is not a valid host; set the port with smtp_port", o.Host)
	case o.Port < 0 || o.Port > 65535:
		return state.Invalid("invalid_param", "smtp_port: %d must be between 1 and 65535", o.Port)
	case o.TLS != "" && o.TLS != plain && o.TLS != startTLS && o.TLS != onlyTLS:
		return state.Invalid("invalid_param", "smtp_tls_mode: %.40q must be none, starttls or tls", o.TLS)
	case o.mode() == plain && o.Password != "":
		return state.Invalid("invalid_param", "smtp_tls_mode: a password requires starttls or tls, because it would otherwise be sent in clear text")
	}
	if o.Webhook != "" {
		if u, err := url.Parse(o.Webhook); err != nil || u.Scheme != "https" && u.Scheme != "http" || u.Hostname() == "" {
			return state.Invalid("invalid_param", "alert_webhook_url: expected a URL such as https://chat.example.com/hooks/...")
		}
	}
	return nil
}
