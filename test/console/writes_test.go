package console

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/redis/go-redis/v9"
)

// TestWrites checks that open pages do not undo the changes of others, and that a database's
// password can be chosen, replaced and removed.
func TestWrites(t *testing.T) {
	all := start(t, 1)
	b, m := open(t), all[0]
	b.setUp(all)
	b.ask(m, http.MethodPost, "/v1/bdbs", `{"name":"db-1","memory_size":52428800,"port":12000,`+
		`"roles_permissions":[{"role_uid":`+b.role(m, "DB Viewer")+`,"redis_acl_uid":1},{"role_uid":`+b.role(m, "DB Member")+`,"redis_acl_uid":1}]}`)
	b.staleGrants(m)
	b.staleUser(m)
	b.staleSettings(m)
	b.staleSchedules(m)
	b.passwords(m)
	b.lockOut(m)
	b.clean("create_cluster", "409", "412")
}

func (b *browser) staleGrants(m *machine) {
	b.t.Helper()
	b.press("db-1", "Users")
	b.says("Revoke")
	b.ask(m, http.MethodPut, "/v1/bdbs/1", `{"roles_permissions":[{"role_uid":`+b.role(m, "DB Member")+`,"redis_acl_uid":1}]}`)
	b.agree("Revoke") // in the last row
	b.answers(m, "/v1/bdbs/1", `"roles_permissions":\[\]`)
}

func (b *browser) staleUser(m *machine) {
	b.t.Helper()
	viewer := b.role(m, "DB Viewer")
	b.ask(m, http.MethodPost, "/v1/users", `{"name":"ann","role_uids":[`+b.role(m, "DB Member")+`]}`)
	b.press("Access control", "ann")
	b.fill("Email alerts", "true")
	b.ask(m, http.MethodPut, "/v1/users/2", `{"role_uids":[`+viewer+`]}`)
	b.press("Save")
	b.answers(m, "/v1/users/2", `"cluster_email_alerts":true.*"role_uids":\[`+viewer+`\]`)

	b.press("ann")
	b.fill("Cluster Viewer", "true")
	b.ask(m, http.MethodPut, "/v1/users/2", `{"role_uids":[`+b.role(m, "None")+`]}`)
	b.press("Save")
	b.says("Somebody else has changed role_uids")

	b.press("Remove user")
	b.says("is deleted permanently")
	b.ask(m, http.MethodPut, "/v1/users/2", `{"name":"bob"}`)
	b.confirm("Remove user")
	b.says("has changed since you read it")
	b.answers(m, "/v1/users/2", `"name":"bob"`)
}

func (b *browser) staleSettings(m *machine) {
	b.t.Helper()
	b.press("Cluster", "Settings")
	b.fill("Replica HA grace period", "400")
	b.ask(m, http.MethodPut, "/v1/cluster", `{"metrics_auth":true}`)
	b.until("the page knows of the change", "(import('/data.js').then(m => { quorate.known = m.cluster.metrics_auth }), quorate.known === true)")
	b.press("Save")
	b.answers(m, "/v1/cluster", `"metrics_auth":true.*"replace_after":400`)

	b.ask(m, http.MethodPut, "/v1/cluster/ldap", `{"uris":["ldap://127.0.0.1:1"],"user_dn_template":"cn=%u,dc=example","dn_group_attr":"memberOf"}`)
	b.press("Access control", "LDAP")
	b.fill("Group attribute", "groups")
	b.ask(m, http.MethodPut, "/v1/cluster/ldap", `{"data_plane":false}`)
	b.agree("Save")
	b.answers(m, "/v1/cluster/ldap", `"data_plane":false.*"dn_group_attr":"groups"`)
}

func (b *browser) staleSchedules(m *machine) {
	b.t.Helper()
	b.press("Alerts", "Alert settings")
	b.fill("Machine memory usage above (%)", "true")
	b.until("a threshold is typed", `(document.querySelector('input[aria-label="Machine memory usage above (%)"]').value = '70') !== ''`)
	b.ask(m, http.MethodPut, "/v1/cluster", `{"alert_settings":{"node_memory":{"threshold":"99"}}}`)
	b.press("Save")
	b.says("has changed the threshold of node_memory")
	b.answers(m, "/v1/cluster", `"node_memory":\{[^}]*"threshold":"99"`)

	b.ask(m, http.MethodPut, "/v1/bdbs/1", `{"backup":true,"backup_interval":86400,"backup_location":"daily"}`)
	b.press("Databases", "db-1", "Backups")
	b.fill("Interval", "every hour")
	b.ask(m, http.MethodPut, "/v1/bdbs/1", `{"backup_interval":43200}`)
	b.press("Test and save")
	b.says("has changed backup_interval")
	b.answers(m, "/v1/bdbs/1", `"backup_interval":43200`)
}

// lockOut checks that a setting which locks clients out is saved only after a confirmation.
func (b *browser) lockOut(m *machine) {
	b.t.Helper()
	b.fill("Default user", "false")
	b.agree("Update")
	b.answers(m, "/v1/bdbs/1", `"default_user":false`)
}

func (b *browser) passwords(m *machine) {
	b.t.Helper()
	only := func(valid string) {
		b.t.Helper()
		b.wait(fmt.Sprintf("the password is %q", valid), func() error {
			for _, secret := range []string{"", "first password", "second password"} {
				c := redis.NewClient(&redis.Options{Addr: m.address + ":12000", Password: secret, MaxRetries: -1})
				err := c.Ping(b.ctx).Err()
				_ = c.Close()
				if (err == nil) != (secret == valid) && (valid != "" || secret == "") { // an open database accepts any
					return fmt.Errorf("with %q: %v", secret, err)
				}
			}
			return nil
		})
	}
	b.press("Databases", "db-1", "Set password")
	b.says("get NOAUTH")
	b.press("Cancel")
	only("")
	b.press("Set password")
	b.fill("New password", "first password")
	b.confirm("Set password")
	b.says("The password is saved.")
	only("first password")
	b.press("Configuration", "Replace password")
	b.fill("New password", "second password")
	b.confirm("Replace password")
	b.says("The password is saved.")
	only("second password")
	b.agree("Remove password")
	b.says("There is no password")
	only("")
}
