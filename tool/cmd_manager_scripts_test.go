package tool

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// fakeManager returns a function that runs a manager command with --json. The manager has one
// object of each kind, named x, and answers all changes alike.
func fakeManager(t *testing.T, options ...string) func(line string) (string, error) {
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body := `{"log":"text"}`
		switch {
		case r.Method == http.MethodDelete:
			body = ""
		case r.Method != http.MethodGet:
			body = `{"uid":7,"password":"generated"}`
		case strings.Count(r.URL.Path, "/") == 2:
			body = `[{"uid":7,"name":"x"}]`
		}
		_, _ = io.WriteString(w, body) // The client reports a failure.
	}))
	t.Cleanup(server.Close)
	t.Setenv("QUORATE_MANAGER_PASSWORD", "secret")
	return func(line string) (string, error) {
		var out strings.Builder
		err := execute(t.Context(), strings.Fields("manager "+line+" --json --insecure --user me --server "+server.URL+" "+strings.Join(options, " ")), &out, io.Discard)
		return out.String(), err
	}
}

func TestJSONPrintsResponse(t *testing.T) {
	run := fakeManager(t)
	for want, lines := range map[string][]string{
		`"uid": 7`: {"role create y", "role change x --name y", "role grant x x x", "role revoke x x", "user create y --role x",
			"user change x --name y", "acl create y +get", "acl change x +get", "sso set issuer=https://127.0.0.1",
			"group create y --group g --role x", "client-user create x y", "alerts set bdb_size=90", "alerts mail x all",
			"machine zone 1 a", "unlock x", "recover --yes --wait=false"},
		`"password": "generated"`: {"user create y --role x", "user password x", "client-user create x y", "client-user add-password x y"},
		`"log": "text"`:           {"action log 1"},
		"{}":                      {"role delete x"},
	} {
		for _, line := range lines {
			if out, err := run(line); err != nil || !json.Valid([]byte(out)) || !strings.Contains(out, want) {
				t.Errorf("%s printed %q, want %s: %v", line, out, want, err)
			}
		}
	}
}

// TestEmptyArguments has the verdicts of release 0.6.0. The word _ stands for an empty argument.
func TestEmptyArguments(t *testing.T) {
	t.Setenv("QUORATE_MANAGER_SERVER", "")
	dir := t.TempDir()
	for line, accepted := range map[string]bool{
		"action _": true, "action _ _": true, "action list _": true, "action --json _": true, "action -- _": true,
		"authority _": true, "database list _": true, "status _": true,
		"action _ list": false, "authority _ replace": false, "authority replace _": false, "alerts _": false,
		"database list x": false, "database delete _ x --yes": false, "database _": false,
	} {
		args := append(strings.Split(strings.ReplaceAll("manager "+line, "_", ""), " "), "--dir", dir)
		// No manager runs there, so an accepted command line fails when it connects.
		if err := execute(t.Context(), args, io.Discard, io.Discard); err == nil || strings.Contains(err.Error(), dir) != accepted {
			t.Errorf("%s: %v; want accepted: %t", line, err, accepted)
		}
	}
}

func TestNoWaitReportsNoCompletion(t *testing.T) {
	run := fakeManager(t, "--json=false", "--wait=false")
	for _, line := range []string{"machine remove 7", "machine maintenance 7 on", "database delete x --yes"} {
		if out, err := run(line); err != nil || !strings.Contains(out, "is being") {
			t.Errorf("%s: %q, %v", line, out, err)
		}
	}
}

func TestManagerBackupRejectsURL(t *testing.T) {
	_, err := fakeManager(t)("database backup x --to s3://bucket/x --wait=false")
	if err == nil || !strings.Contains(err.Error(), "database export") {
		t.Errorf("got %v", err)
	}
}

// TestLoginHintsAreComplete checks that the suggested commands have their required arguments.
func TestLoginHintsAreComplete(t *testing.T) {
	run := fakeManager(t, "--json=false")
	for line, want := range map[string]string{
		"ldap set uris=ldaps://127.0.0.1":  "quorate manager ldap test USER\n",
		"sso set issuer=https://127.0.0.1": "quorate manager sso test\n",
	} {
		if out, err := run(line); err != nil || !strings.HasSuffix(out, want) {
			t.Errorf("%s: got %q, %v, want %q", line, out, err, want)
		}
	}
}
