package tool

import (
	"io"
	"strings"
	"testing"
)

// TestClusterOf: a password may have commas and equals signs.
func TestClusterOf(t *testing.T) {
	parts, _, err := clusterOf("fqdn=a.local,password=x,y=z,,username=admin@a.local")
	if err != nil || len(parts) != 3 || parts["fqdn"] != "a.local" || parts["password"] != "x,y=z," || parts["username"] != "admin@a.local" {
		t.Errorf("%v, %v", parts, err)
	}
}

// TestCRDBMisuse: what is wrong is said before a manager is asked, and without a password.
func TestCRDBMisuse(t *testing.T) {
	t.Setenv("QUORATE_MANAGER_DIR", t.TempDir())
	t.Setenv("QUORATE_MANAGER_SERVER", "")
	const create = "crdb create --name a --memory-size 1GB --instance "
	c, _ := Find("crdb-cli")
	for words, want := range map[string]string{
		"crdb":                                  "create, list",
		"task cancel":                           `unknown command "cancel"`,
		"crdb delete":                           "--crdb-guid is missing",
		"crdb create --name a":                  "--memory-size is missing",
		create + "password=hidden":              "fqdn= is missing",
		create + "host=a,password=hidden":       "separated by commas",
		create + "fqdn=a, password=hidden":      "unexpected argument",
		create + "fqdn=a,client_key=hidden":     "certificates are not supported",
		create + "fqdn=a --encryption perhaps":  "true or false",
		create + "fqdn=a --with-module name=x":  "no modules",
		create + "fqdn=a --default-db-config [": "expected a JSON object",
	} {
		if err := c.Run(t.Context(), strings.Fields(words), io.Discard, io.Discard); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hidden") {
			t.Errorf("%s: %v, want %q", words, err, want)
		}
	}
}
