package alerts

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"mime"
	"net"
	"net/http"
	"net/http/httptest"
	"net/mail"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/cluster/clustertest"
	"github.com/quorate/quorate/manager/health"
	"github.com/quorate/quorate/manager/route/routetest"
	"github.com/quorate/quorate/manager/state"
)

// mailServer answers as one, but for words that it has other answers to, and returns its address and the mails that it gets.
func mailServer(t *testing.T, answers map[string]string) (*Sender, <-chan string) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	mails := make(chan string, 10)
	go func() { // ends with the listener
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go serveMail(c, answers, mails) // ends with the connection
		}
	}()
	at := l.Addr().(*net.TCPAddr)
	return &Sender{Host: "127.0.0.1", Port: at.Port, TLS: plain}, mails
}

func serveMail(c net.Conn, answers map[string]string, mails chan<- string) {
	defer c.Close()
	lines := bufio.NewScanner(c)
	say := func(word, usual string) {
		if text, other := answers[word]; other {
			usual = text
		}
		fmt.Fprintf(c, "%s\r\n", usual)
	}
	say("", "220 here")
	for lines.Scan() {
		word, _, _ := strings.Cut(strings.ToUpper(lines.Text()), " ")
		word, _, _ = strings.Cut(word, ":")
		if word != "DATA" {
			say(word, "250 yes")
			continue
		}
		say(word, "354 go on")
		text := ""
		for lines.Scan() && lines.Text() != "." {
			text += lines.Text() + "\r\n"
		}
		mails <- text
		say(".", "250 yes")
	}
}

// hostile is a text with which somebody wants to write headers, markup and lines of his own.
const hostile = "<b>x</b> <!channel>\r\nBcc: everybody@example.com\r\n\r\nforged\x1b[2J"

// TestMail: whatever names and reasons have in them is text of the mail, in its place.
func TestMail(t *testing.T) {
	o, mails := mailServer(t, nil)
	p, err := dial(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	defer p.close()
	subject, text := compose("cluster.local", []Line{{On: true, Since: began, Text: hostile, Action: hostile}, {Since: began, Text: "Machine 3 has been down."}})
	if err := p.write("cluster.local", "a@b.c", "id", subject, text); err != nil {
		t.Fatal(err)
	}
	m, err := mail.ReadMessage(strings.NewReader(<-mails))
	if err != nil {
		t.Fatal(err)
	}
	body, err := io.ReadAll(m.Body)
	if err != nil {
		t.Fatal(err)
	}
	said, err := new(mime.WordDecoder).DecodeHeader(m.Header.Get("Subject"))
	if err != nil || m.Header.Get("Bcc") != "" || !strings.HasPrefix(said, `[cluster.local] <b>x</b> <!channel>\r\nBcc: everybody@example.com`) || !strings.HasSuffix(said, "And 1 more.") {
		t.Errorf("%v %v, subject %q", err, m.Header, said)
	}
	if m.Header.Get("To") != "<a@b.c>" || m.Header.Get("From") != "<quorate@cluster.local>" || m.Header.Get("Message-ID") != "<id@cluster.local>" || !strings.Contains(m.Header.Get("Content-Type"), "text/plain") {
		t.Errorf("%v", m.Header)
	}
	if text := string(body); strings.Contains(text, "\x1b") || strings.Contains(text, "\r\nforged") || !strings.Contains(text, "Resolved: Machine 3 has been down.") {
		t.Errorf("%q", text)
	}
}

// TestTry: a test says which step fails.
func TestTry(t *testing.T) {
	for name, one := range map[string]struct {
		answers   map[string]string
		step, why string
	}{
		"well":         {nil, "hand over the mail", ""},
		"no mail":      {map[string]string{"": "554 no service"}, "get its greeting", "554"},
		"not the user": {map[string]string{"RCPT": "550 no such user"}, "name the recipient", "550"},
		"no sender":    {map[string]string{"MAIL": "553 not you"}, "name the sender", "553"},
		"too much":     {map[string]string{"": strings.Repeat("220-x\r\n", maxReplyBytes/5)}, "get its greeting", "replies exceed the size limit"},
	} {
		o, _ := mailServer(t, one.answers)
		steps := testMail(t.Context(), o, "cluster.local", "a@b.c", []Line{{On: true, Text: "test"}})
		if last := steps[len(steps)-1]; last.Step != one.step || !strings.Contains(last.Text, one.why) || last.OK != (one.why == "") {
			t.Errorf("%s: %+v", name, steps)
		}
	}
	o, _ := mailServer(t, nil)
	o.TLS = opportunisticTLS
	if steps := testMail(t.Context(), o, "cluster.local", "a@b.c", nil); !steps[len(steps)-1].OK {
		t.Errorf("nobody has chosen TLS, and there is none: %+v", steps)
	}
	o.TLS = startTLS
	if steps := testMail(t.Context(), o, "cluster.local", "a@b.c", nil); !strings.Contains(steps[len(steps)-1].Text, "STARTTLS") {
		t.Errorf("without TLS: %+v", steps)
	}
}

// TestSilentServer: a mail server that accepts a connection and says nothing costs no more than the time that one may take.
func TestSilentServer(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	at := time.Now()
	if _, err := dial(ctx, &Sender{Host: "127.0.0.1", Port: l.Addr().(*net.TCPAddr).Port, TLS: plain}); err == nil || time.Since(at) > 10*time.Second || !strings.HasSuffix(err.Error(), "cannot get its greeting: timed out") {
		t.Errorf("after %s: %v", time.Since(at), err)
	}
}

// TestWebhook: chat systems get a text whose markup is text, programs the alerts.
func TestWebhook(t *testing.T) {
	var got webhookPayload
	token, status := "", http.StatusOK
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		token = r.Header.Get("Authorization")
		if err := json.NewDecoder(r.Body).Decode(&got); err != nil {
			t.Error(err)
		}
		w.WriteHeader(status)
	}))
	defer server.Close()
	o := &Sender{Webhook: server.URL + "/hooks/secret", Token: "t"}
	_, text := compose("cluster.local", []Line{{On: true, Text: hostile}})
	if err := postWebhook(t.Context(), o, &webhookPayload{ID: "1", Text: text, Alerts: []Line{{Name: "bdb_size"}}}); err != nil {
		t.Error(err)
	}
	if !strings.HasPrefix(got.Text, `&lt;b&gt;x&lt;/b&gt; &lt;!channel&gt;\r\nBcc`) || len(got.Alerts) != 1 || token != "Bearer t" {
		t.Errorf("%+v %s", got, token)
	}
	status = http.StatusInternalServerError
	if err := postWebhook(t.Context(), o, &webhookPayload{}); err == nil || strings.Contains(err.Error(), "secret") {
		t.Errorf("it fails: %v", err)
	}
	server.Close()
	if err := postWebhook(t.Context(), o, &webhookPayload{}); err == nil || strings.Contains(err.Error(), "secret") {
		t.Errorf("it is gone: %v", err)
	}
}

// ask sends requests to the routes of a cluster with a database, as somebody with a role.
func ask(t *testing.T, c *clustertest.Cluster, role access.Management, request, body string) string {
	t.Helper()
	answer, err := routetest.Ask(t, Routes(c, nil), c.State(), role, request, body)
	if err != nil {
		return err.Error()
	}
	return answer
}

// TestRoutes: alerts have the form that agents know.
func TestRoutes(t *testing.T) {
	c := clustertest.New(t, 3)
	c.Set(t, func(s *state.State) {
		s.Databases[1] = &state.Database{ID: 1, Wanted: state.Wanted{Name: "orders"}}
		a := &Alert{Name: "bdb_size", Object: 1, On: true, Since: began, Level: health.Warning, Text: "orders is nearly full.", Value: 81.24}
		if err := s.SetOther(a.field(), a); err != nil {
			t.Error(err)
		}
	})
	for request, want := range map[string]string{
		"GET /v1/bdbs/alerts/1/bdb_size": `{"change_time":"2030-01-02T03:00:00Z","change_value":{"memory_util":81.2,"state":true,"threshold":"80"},"description":"orders is nearly full.","enabled":true,"severity":"WARNING","state":true,"threshold":"80"}`,
		"GET /v1/bdbs/alerts/2":          "database 2 does not exist",
		"GET /v1/bdbs/alerts/1/other":    `unknown alert "other"`,
		"GET /v1/nodes/alerts/9":         "node 9 does not exist",
	} {
		if got := ask(t, c, access.DBViewer, request, ""); got != want {
			t.Errorf("%s: %s", request, got)
		}
	}
	var nodes map[string]map[string]struct {
		Enabled, State bool
		Threshold      *string
		Value          map[string]any `json:"change_value"`
	}
	if err := json.Unmarshal([]byte(ask(t, c, access.DBViewer, "GET /v1/nodes/alerts", "")), &nodes); err != nil || len(nodes) != 3 ||
		nodes["2"]["node_memory"].Value["global_threshold"] != "90" || nodes["2"]["node_memory"].Threshold != nil || !nodes["2"]["node_failed"].Enabled {
		t.Errorf("%v %+v", err, nodes)
	}
	for body, want := range map[string]string{
		`{"bdb_size":{"enabled":true,"threshold":"101"}}`:  "bdb_size: threshold: 101% exceeds 100%",
		`{"bdb_size":{"enabled":true,"threshold":"many"}}`: `bdb_size: threshold: "many" must be a number greater than 0`,
		`{"bdb_high_latency":true}`:                        "bdb_high_latency: a threshold is required, in µs",
		`{"bdb_ram_values":{"enabled":true}}`:              "bdb_ram_values is not supported: Quorate does not use flash storage",
		`{"node_memory":true}`:                             `unknown alert "node_memory": expected one of [`,
		`[]`:                                               "alert settings must be an object such as",
	} {
		if got := ask(t, c, access.DBMember, "POST /v1/bdbs/alerts/1", body); !strings.HasPrefix(got, want) {
			t.Errorf("%s: %s", body, got)
		}
	}
	if active, err := json.Marshal(Active(c.State())); err != nil || string(active) != `[{"active_since":"2030-01-02T03:00:00Z","bdb_uid":1,"description":"orders is nearly full.","name":"bdb_size","severity":"WARNING","threshold":"0"}]` {
		t.Errorf("%v %s", err, active)
	}
	const body = `{"bdb_size":{"enabled":true,"threshold":"95"},"bdb_ram_values":{"enabled":false,"threshold":"1800"}}`
	ask(t, c, access.DBMember, "POST /v1/bdbs/alerts/1?dry_run", body)
	if threshold, _ := Of(c.State())(health.AlertNamed("bdb_size"), 1); threshold != 80 {
		t.Errorf("dry_run has set %v", threshold)
	}
	ask(t, c, access.DBMember, "POST /v1/bdbs/alerts/1", body)
	if threshold, _ := Of(c.State())(health.AlertNamed("bdb_size"), 1); threshold != 95 {
		t.Errorf("the threshold is %v", threshold)
	}
	if got := ask(t, c, access.DBViewer, "POST /v1/bdbs/alerts/1", body); !strings.Contains(got, "update_bdb_alerts") {
		t.Error(got)
	}
}

// TestCluster: the settings of the cluster are read beside those of others, all or none of them, and no password is shown.
func TestCluster(t *testing.T) {
	c := clustertest.New(t, 1)
	set := func(body string) error {
		w, rest, err := Split(c.State(), []byte(body))
		if err != nil {
			return err
		}
		if strings.Contains(string(rest), "smtp") || strings.Contains(string(rest), "alert") {
			t.Errorf("left for others: %s", rest)
		}
		return w.Store(t.Context(), c, "a@b.c")
	}
	if err := set(`{"replace_after":1,"smtp_host":"mail","smtp_username":"u","smtp_password":"secret","alert_webhook_url":"https://chat/hooks/secret","alert_settings":{"node_memory":{"enabled":true,"threshold":"70"},"cluster_node_joined":false}}`); err != nil {
		t.Fatal(err)
	}
	shown, err := json.Marshal(Shown(c.State()))
	if err != nil || strings.Contains(string(shown), "secret") || !strings.Contains(string(shown), `"node_memory":{"enabled":true,"threshold":"70"}`) || !strings.Contains(string(shown), `"cluster_node_joined":false`) {
		t.Errorf("%v %s", err, shown)
	}
	if err := set(string(shown)); err != nil { // clients send back what they have got
		t.Error(err)
	}
	if o := SenderOf(c.State()); o.Password != "secret" || o.Webhook != "https://chat/hooks/secret" {
		t.Errorf("%+v", o)
	}
	if err := set(`{"smtp_host":"another"}`); err != nil || SenderOf(c.State()).Password != "" {
		t.Errorf("another server gets the password: %v", err)
	}
	for _, body := range []string{`{"smtp_host":"a b"}`, `{"email_from":"a@b.c\r\nBcc: d@e.f"}`, `{"email_from":"everybody"}`, `{"smtp_port":70000}`, `{"smtp_tls_mode":"ssl"}`, `{"alert_webhook_url":"file:///etc/passwd"}`,
		`{"smtp_host":"ok","smtp_port":"x"}`, `{"alert_settings":{"node_memory":{"threshold":-1}}}`, `{"smtp_tls_mode":"none","smtp_password":"p"}`} {
		if err := set(body); err == nil {
			t.Errorf("%s is taken", body)
		}
	}
	log := c.Happened(t)
	events, err := c.Events(t.Context(), 10, time.Time{}, time.Now())
	for _, e := range events {
		if strings.Contains(e.Text, "secret") {
			t.Errorf("%v %s", err, e.Text)
		}
	}
	if len(log) != 3 {
		t.Errorf("%v", log)
	}
}
