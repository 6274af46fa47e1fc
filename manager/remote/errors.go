package remote

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/url"
	"strings"
	"syscall"
)

// Refusal is an error response from a manager.
type Refusal struct {
	Status int
	Code   string
	Text   string
}

func (r *Refusal) Error() string { return Clean(strings.ReplaceAll(r.Text, "\n", "; ")) }

// Busy reports whether the error is temporary, so that a retry may succeed.
func (r *Refusal) Busy() bool {
	return r.Code == "db_busy" || r.Code == "busy" || r.Code == "no_quorum"
}

func refused(c *Client, resp *http.Response, body []byte) error {
	var said struct {
		Code string `json:"error_code"`
		Text string `json:"description"`
	}
	if json.Unmarshal(body, &said) != nil || said.Text == "" {
		return fmt.Errorf("%s is not a manager: it returned %s", c.where, Clean(resp.Status))
	}
	return &Refusal{Status: resp.StatusCode, Code: said.Code, Text: said.Text}
}

// Unreached is a transport error. The manager may or may not have received the request.
type Unreached struct{ err error }

func (u *Unreached) Error() string { return u.err.Error() }
func (u *Unreached) Unwrap() error { return u.err }

func (c *Client) unreached(err error) error {
	if inner, ok := errors.AsType[*url.Error](err); ok {
		err = inner.Err // the wrapper only repeats the address
	}
	var untrusted *tls.CertificateVerificationError
	var plain tls.RecordHeaderError
	switch {
	case errors.Is(err, context.Canceled):
		return err
	case errors.As(err, &untrusted):
		return &Unreached{fmt.Errorf("cannot verify the certificate of %s (%w): pass --cacert with the ca.pem from a manager's directory in that cluster, or --insecure if you trust the network", c.where, err)}
	case errors.As(err, &plain):
		return fmt.Errorf("%s is not a manager: it does not use TLS. Managers listen on port %s plus their port offset, if any", c.where, Port)
	case c.viaSocket && errors.Is(err, fs.ErrPermission):
		return &Unreached{fmt.Errorf("%s belongs to another user: run this command as that user, or pass --server https://localhost:%s --user E-MAIL --askpass", c.where, Port)}
	case c.viaSocket && (errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ECONNREFUSED)):
		return &Unreached{fmt.Errorf("%s is not running: start it with \"quorate manager\", or choose another one with --dir. If another user runs it, pass --server https://localhost:%s --user E-MAIL --askpass", c.where, Port)}
	}
	return &Unreached{fmt.Errorf("%s is not responding: %w. You can use any other machine of the cluster instead: --server https://HOST:%s", c.where, err, Port)}
}

// hints maps error codes to the user's next step. "" means that the error text needs no hint.
var hints = map[string]string{
	"too_many_logins":             "",
	"unauthorized":                "pass --user E-MAIL and --askpass, or run this command on a machine of the cluster as the user who runs its manager; there, \"quorate manager log\" shows lockouts and \"quorate manager unlock E-MAIL\" clears one",
	"node_not_in_cluster":         "run \"quorate manager create\" to create a cluster, or \"quorate manager join ADDRESS\" to join one",
	"already_bootstrapped":        "run \"quorate manager status\" to see its cluster",
	"access_denied":               "pass --user and --askpass for an administrator of the cluster that you are joining",
	"connect_error":               "check that the address belongs to a machine in the cluster and that port " + Port + " is open",
	"no_quorum":                   "start the other machines; \"quorate manager status\" shows which are down and, once they are back, whether the change was applied. If they are permanently lost, run: quorate manager recover",
	"db_not_found":                "run \"quorate manager database list\" to see the databases",
	"user_not_exist":              "run \"quorate manager log\" to see which users have made changes",
	"node_not_found":              "run \"quorate manager machine list\" to see the machines",
	"name_already_exists":         "choose another name, or delete the existing database with \"quorate manager database delete\"",
	"port_unavailable":            "choose another port, or omit it to let the cluster choose",
	"invalid_db_name":             "",
	"missing_memory_size":         "",
	"eviction_policy_violation":   "",
	"invalid_data_persistence":    "",
	"invalid_max_connections":     "",
	"invalid_sharding":            "",
	"insufficient_resources":      "request less memory, or add a machine with \"quorate manager join\"; \"quorate manager status machines\" shows the free memory",
	"replication_node_violation":  "",
	"busy":                        "",
	"creation_failed":             "delete it with \"quorate manager database delete\", fix the cause (for example, choose another --port) and create it again",
	"too_many_passwords":          "remove one with \"quorate manager database remove-password\"",
	"missing_password":            "",
	"password_not_found":          "",
	"invalid_bdb_tags":            "",
	"invalid_version":             "",
	"request_too_large":           "",
	"db_busy":                     "wait until \"quorate manager database list\" shows it as active",
	"authority_busy":              "run \"quorate manager authority\" to see the progress",
	"no_new_authority":            "quorate manager authority replace",
	"node_away":                   "",
	"nothing_to_recover":          "",
	"already_recovered":           "",
	"last_node":                   "to remove the cluster, delete its databases, stop the manager and delete its directory",
	"config_error":                "",
	"invalid_source":              "",
	"invalid_source_password":     "pass --client-password, and --client-user for a user other than default",
	"shard_not_exist":             "run \"quorate manager status copies\" to see the replicas",
	"shard_is_slave":              "run \"quorate manager status copies\" to see which replicas are primaries",
	"failover_not_possible":       "",
	"migrate_not_possible":        "",
	"invalid_certificate":         "",
	"certificate_expired":         "provide a certificate that has not expired",
	"invalid_param":               "run \"quorate manager database change --help\" to see the options",
	"cannot_delete_last_password": "first add another one with \"quorate manager database add-password\"",
}

// Next returns a hint on how to resolve a manager's error, or "" if none applies.
func Next(err error) string {
	var r *Refusal
	if !errors.As(err, &r) {
		return ""
	}
	// The API uses the same code for a port that is in use.
	if r.Code == "port_unavailable" && strings.Contains(r.Text, "cannot be changed") {
		return "omit --port, or create a new database on that port"
	}
	if hint, known := hints[r.Code]; known {
		return hint
	}
	return "run \"quorate manager status\" to check the cluster"
}

// WithNext appends the hint from Next to an error.
func WithNext(err error) error {
	if hint := Next(err); hint != "" {
		return fmt.Errorf("%w. Next: %s", err, hint)
	}
	return err
}
