package console

import (
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// buttons presses each that changes something and that no other step has needed.
func (b *browser) buttons(all []*machine, secret string) {
	b.t.Helper()
	b.login(all[1], user, password)
	b.ofDatabase(all, secret)
	b.ofMachines(all)
	b.ask(all[0], http.MethodPost, "/v1/roles", `{"name":"فريق الدعم","management":"none"}`)
	b.ask(all[0], http.MethodPost, "/v1/redis_acls", `{"name":"Odd","acl":"+@read ~<b>odd</b>:*"}`)
	b.ofPeople()
	b.noted(all[0], "bdb_user_created bdb_user_password_changed bdb_user_removed bdb_slowlog_reset bdb_adoption_started bdb_deleted node_maintenance_on node_maintenance_off "+
		"cluster_alert_settings_updated cluster_updated user_password_changed user_deleted role_deleted redis_acl_deleted ldap_updated ldap_deleted")
}

// noted checks that the log of the cluster has events of some types.
func (b *browser) noted(m *machine, types string) {
	b.t.Helper()
	log := b.ask(m, http.MethodGet, "/v1/logs?limit=10000", "")
	for one := range strings.FieldsSeq(types) {
		if !strings.Contains(log, strconv.Quote(one)) {
			b.t.Errorf("nothing in the log is a %s", one)
		}
	}
}

func (b *browser) ofRegions(all []*machine) {
	b.t.Helper()
	b.press("Databases", "db-1", "Regions")
	b.fill("Region name", "eu")
	b.press("Enable regions")
	b.says("There is no other region yet")
	b.press("Show the secret")
	b.until("the secret is shown", "/[A-Z2-7]{26}/.test(document.body.innerText)")
	var secret, address string
	if err := errors.Join(b.eval("/[A-Z2-7]{26}/.exec(document.body.innerText)[0]", &secret), b.eval(`/--of\s+(\S+)/.exec(document.body.innerText)[1]`, &address)); err != nil {
		b.t.Fatal(err)
	}
	other := all[2].serve(b.t, 6380, "a password of clients", "--quorate-region", "us", "--quorate-region-of", address, "--quorate-region-secret", secret)
	b.says("Connected")
	b.press("Configuration")
	b.says("It is region eu of a database that also has these regions: us.", "choose another primary region")
	b.press("Regions")
	b.press("Make us primary")
	b.confirm("Change primary region")
	b.says("us is now the primary region. No data was lost.")
	b.press("Let all regions write")
	b.confirm("Change primary region")
	b.says("All regions accept writes.")
	b.fill("Key pattern", "lock:*", "Primary region", "us")
	b.press("Add the pattern")
	b.confirm("Change primary region")
	b.says("us is now the primary region for lock:*.", "All others")
	b.fill("Pattern to remove", "lock:*")
	b.press("Remove the pattern")
	b.confirm("Remove pattern")
	b.says("The pattern lock:* was removed.", "All regions accept writes.")
	if err := other.Kill(); err != nil {
		b.t.Fatal(err)
	}
	b.fill("To take over, type eu", "eu")
	b.press("Promote this region")
	b.says("us was removed", "There is no other region yet")
}

func (b *browser) ofDatabase(all []*machine, secret string) {
	b.t.Helper()
	b.press("db-1", "Add password")
	b.confirm("Add password")
	b.says("The old password stays valid")
	b.press("Configuration")
	b.fill("Old password", secret)
	b.agree("Revoke password")
	b.says("The password is revoked.")
	b.agree("Upgrade database")
	b.says("Already up to date")
	b.press("Users")
	b.fill("Name", "shop", "Redis ACL", "Read Only")
	b.press("Add")
	b.says("Password of shop")
	b.press("Done", "Add a password")
	b.says("Password of shop")
	b.press("Done")
	b.agree("Remove")
	b.says("None yet.")
	b.agree("Revoke")
	b.until("the role is gone", "quorate.text('td').filter(t => t === 'None yet.').length === 2")
	b.press("Slow log")
	b.agree("Reset slow log")
	b.says("The slow log is empty.")
	b.press("Overview")
	b.says("The primaries of a sharded database are balanced automatically")
	b.ofBackups(all)
	b.ofRegions(all)

	all[2].serve(b.t, 6379, "a password of clients")
	b.press("Databases", "Create database", "adopt a running Quorate server")
	b.fill("Address", all[2].address+":6379", "Name", "taken-over", "Password", "a password of clients")
	b.press("Adopt")
	b.says("Shards and replicas")
	b.answers(all[0], "/v1/bdbs?fields=name,status", `"name":"taken-over","status":"active"`)
	b.press("Configuration")
	b.fill("Type the database name", "taken-over")
	b.press("Delete database")
	b.until("it is gone", "location.hash === '#/databases' && !quorate.says('taken-over')")
}

// ofBackups has the database saved by itself, once more, and elsewhere; and gives it the data of another time.
func (b *browser) ofBackups(all []*machine) {
	b.t.Helper()
	b.press("Databases", "db-1", "Backups")
	b.says("This database has no backups.")
	b.fill("Location", "/etc/backups")
	b.press("Test and save")
	b.says("Only the system user running a manager may choose another path")
	b.fill("Location", "daily", "Interval", "every 12 hours", "Retention", "30")
	b.press("Test and save")
	b.says("The location works", "The last good backup is")
	b.answers(all[0], "/v1/bdbs/1/backups", `"backup_interval":43200.*"backup_history":30`)
	b.until("what is there can be seen", "quorate.text('td').includes('Good')")
	b.press("Back up now")
	b.until("there are two that can be restored", "quorate.text('td').filter(t => t === 'Good').length === 2")
	b.press("Restore")
	b.fill("New database name", "as-it-was")
	b.press("Restore as a new database")
	b.says("Shards and replicas")
	b.answers(all[0], "/v1/bdbs?fields=name,import_status", `"import_status":"succeeded","name":"as-it-was"`)
	b.press("Databases", "db-1", "Backups")
	b.fill("Destination", "monday.rdb")
	b.press("Export")
	b.until("the file is there", "quorate.text('.actions li').some(t => t.includes('Export db-1') && t.includes('took'))")
	b.press("Databases", "db-1", "Backups", "Test restore now")
	b.says("The last successful restore test was")
	b.fill("Backup location", "daily")
	b.press("List contents")
	b.says("Restore point")
	b.press("Databases", "db-1", "Backups", "Turn off periodic backups")
	b.confirm("Turn off periodic backups")
	b.says("Periodic backups are off.")
	const withArray = "REDIS0014\x1c\x03<b>\x01\x00\x00\x03\x01x\xff\x00\x00\x00\x00\x00\x00\x00\x00"
	if err := os.WriteFile(filepath.Join(all[0].Dir(), "backups", "array.rdb"), []byte(withArray), 0o600); err != nil {
		b.t.Fatal(err)
	}
	b.fill("Import from", "array.rdb", "Skip unsupported keys", "true", "Type the database name", "db-1")
	b.press("Delete its data and import")
	b.until("the warning names the key", "quorate.text('.actions li p').some(t => t.includes('Warning') && t.includes('<b>'))")
	b.press("Databases", "db-1", "Backups")
	b.fill("Import from", "monday.rdb", "Type the database name", "db-1")
	b.press("Delete its data and import")
	b.until("it has ended", "quorate.text('.actions li').filter(t => t.includes('Import db-1') && t.includes('took')).length === 2")
}

func (b *browser) ofMachines(all []*machine) {
	b.t.Helper()
	b.press("Machines", "re3")
	b.agree("Begin maintenance")
	b.press("End maintenance")
	b.until("it takes databases again", "quorate.text('button').includes('Begin maintenance')")
	b.press("Cluster", "Settings")
	b.fill("Replica HA grace period", "400")
	b.press("Save")
	b.says("Saved.")
	b.answers(all[0], "/v1/cluster", `"replace_after":400`)
	b.press("Preview recovery")
	b.says("There is nothing to recover")
	b.press("Alerts", "Alert settings")
	b.fill("Machine removed", "false")
	b.press("Save")
	b.says("Saved.")
	b.press("Delivery")
	b.fill("Webhook", "http://127.0.0.1:1/")
	b.press("Save")
	b.until("that is stored", "quorate.text('.help').filter(t => t === 'Saved.').length === 1")
	b.press("Send a test")
	b.until("nobody answers there", "document.querySelector('.todo .state.down') !== null")
}

func (b *browser) ofPeople() {
	b.t.Helper()
	b.press("Access control", "ann")
	b.agree("Reset password")
	b.says("Password of ann")
	b.press("Done", "ann", "Unlock")
	b.agree("Remove user")
	b.says("8 users") // without ann
	b.press("Roles")
	b.says("فريق الدعم")
	b.press("Students")
	b.agree("Remove role")
	b.until("the role is gone", "quorate.text('td').includes('Admin') && !quorate.text('td').includes('Students')")
	b.press("Redis ACLs")
	b.says("~<b>odd</b>:*") // what people type is text, whatever it has
	b.press("Geo")
	b.agree("Remove ACL")
	b.until("the rule is gone", "quorate.text('dt').includes('Read Only') && !quorate.text('dt').includes('Geo')")
	b.press("LDAP")
	b.fill("Server", "ldap://127.0.0.1:1", "User base DN", "ou=people,dc=example")
	b.press("Save")
	b.says("Turn off")
	b.fill("Name", "ann")
	b.press("Test")
	b.until("nobody answers there", "document.querySelector('.connect .state.down') !== null")
	b.agree("Turn off")
	b.says("Save the settings first")
	b.press("My account")
	b.fill("Current password", password, "New password", password+"4")
	b.press("Change password")
	b.says("Changed.")
	b.fill("Current password", password+"4", "New password", password)
	b.press("Change password")
	b.until("it is as before", "quorate.value('Current password') === ''")
	if wrong := b.text(".refused"); strings.TrimSpace(wrong) != "" {
		b.t.Errorf("refused: %s", wrong)
	}
}
