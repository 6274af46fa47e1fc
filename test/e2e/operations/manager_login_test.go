package operations

import (
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
)

// locksOut checks that failed logins lock the administrator's account, except from the
// administrator's usual address, until it is unlocked on a machine.
func (m *managed) locksOut(t *testing.T) {
	t.Helper()
	login := func(from, password string) int {
		t.Helper()
		d := &net.Dialer{Timeout: e2e.ReplyTimeout, LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}
		client := &http.Client{Timeout: e2e.ReplyTimeout, Transport: &http.Transport{DialContext: d.DialContext, DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "https://"+m.hosts[0]+":9443/v1/cluster", nil)
		e2e.Must(t, err)
		req.SetBasicAuth("admin@redis.com", password)
		resp, err := client.Do(req)
		e2e.Must(t, err)
		e2e.Must(t, resp.Body.Close())
		return resp.StatusCode
	}
	is := func(what string, got, want int) {
		t.Helper()
		if got != want {
			t.Errorf("%s: %d, want %d", what, got, want)
		}
	}
	manager := func(words ...string) string {
		t.Helper()
		out, err := e2e.RunTool("", os.Getenv("QUORATE_BIN"), append(append([]string{"manager"}, words...), "--dir", m.dir+"/1")...)
		if err != nil {
			t.Errorf("%v: %v\n%s", words, err, out)
		}
		return out
	}
	logged := func(text string) error {
		if out := manager("log"); !strings.Contains(out, text) {
			return errors.New(out)
		}
		return nil
	}
	const owner, stranger = "127.77.1.1", "127.77.1.2"
	is("the administrator", login(owner, "redis123"), http.StatusOK)
	e2e.Eventually(t, "his address is known", func() error { return logged(owner) })
	for range 5 {
		is("a guess", login(stranger, "guess"), http.StatusUnauthorized)
	}
	is("the right password, from where the guesses came", login(stranger, "redis123"), http.StatusUnauthorized)
	is("the administrator while strangers are locked out", login(owner, "redis123"), http.StatusOK)
	e2e.Eventually(t, "the log shows it", func() error { return logged("too many failed logins: admin@redis.com cannot log in") })
	if out := manager("unlock", "admin@redis.com"); !strings.Contains(out, "can log in again") {
		t.Errorf("unlock: %s", out)
	}
	is("after that", login(stranger, "redis123"), http.StatusOK)
}
