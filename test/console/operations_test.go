package console

import (
	"encoding/csv"
	"fmt"
	"net/http"
	"os/exec"
	"regexp"
	"strings"
)

// tool runs the program on a machine and returns its output, which must contain want.
func (b *browser) tool(m *machine, want string, args ...string) string {
	b.t.Helper()
	program, all := m.command(args...)
	cmd := exec.CommandContext(b.ctx, program, all...)
	cmd.Env = append(cmd.Environ(), "QUORATE_MANAGER_DIR="+m.Dir())
	out, err := cmd.CombinedOutput()
	if !strings.Contains(string(out), want) {
		b.t.Errorf("%s: %v, want %q in:\n%s", args, err, want, out)
	}
	return string(out)
}

// search opens the first result for a query, which must have a given title.
func (b *browser) search(query, title string) {
	b.t.Helper()
	b.press("Search /")
	b.until(query+" finds "+title, `(input => {
		input.value = `+quoted(query)+`
		input.dispatchEvent(new Event('input'))
		return quorate.text('#hit0 bdi')[0] === `+quoted(title)+` && !document.querySelector('#hit0 a').click()
	})(document.querySelector('dialog[open] input'))`)
}

// courseSettings covers the course's rows E1, E3, E23 and E30, the search, and a machine's zone.
func (b *browser) courseSettings(all []*machine) {
	m := all[0]
	for _, one := range [][2]string{{"acl", "Redis ACLs"}, {"tls", "TLS"}, {"eviction", "Eviction policy"}, {"alerts", "Alerts"}, {"nodes", "Machines"}} {
		b.search(one[0], one[1])
	}
	for i, db := range topologies {
		c, path := b.connect(all[i%3], i+1), fmt.Sprint("/v1/bdbs/", i+1)
		b.search("notify-keyspace-events "+db.name, "Keyspace notifications")
		b.until("the page is open", "quorate.text('h1')[0] === "+quoted(db.name))
		b.fill("Keyspace notifications", "Ex", "Slow log threshold", "2500")
		b.press("Update")
		b.answers(m, path, `"slowlog_log_slower_than":2500.*"status":"active"`)
		b.replies(c, "xE", "CONFIG", "GET", "notify-keyspace-events")
		b.replies(c, "NOPERM", "CONFIG", "SET", "slowlog-log-slower-than", "1", "maxmemory", "1")
		b.replies(c, "OK", "CONFIG", "SET", "notify-keyspace-events", "KA")
		b.ask(m, http.MethodPut, path, `{"max_connections":500}`) // which must not undo the client's change
		b.answers(m, path, `"notify_keyspace_events":"AK".*"status":"active"`)
		b.until("the page shows the client's change", "quorate.value('Keyspace notifications') === 'AK'")
	}
	b.fill("Custom hashing policy", "(?<tag>...).*")
	b.says("cannot be combined with oss_cluster")
	b.press("Databases", "sharded", "Edit")
	b.fill("Custom hashing policy", "(?<tag>...).*")
	b.says("does not affect where keys are placed")
	b.press("Update")
	b.answers(m, "/v1/bdbs/3", `"shard_key_regex":\[\{"regex":".*"status":"active"`)

	b.press("Machines", "re2")
	b.says("Operating system", "Architecture", all[1].address)
	b.fill("Zone", "b")
	b.press("Change zone")
	b.says("The zone is saved.")
	b.replies(b.connect(all[1], 3), "availability-zone:b]", "CONFIG", "GET", "availability-zone")
	b.tool(m, "Machine 3 has no zone", "manager", "status")
	b.tool(m, "machine 3 is now c", "manager", "machine", "zone", "re3", "c")
	b.tool(m, "can access all databases", "manager", "role", "grant", "None", "all", "Read Only")
	b.tool(m, "can still access", "manager", "role", "revoke", "None", "witness")
	b.tool(m, "in use by role None in all databases", "manager", "acl", "delete", "Read Only")
	b.tool(m, `"memory_size": 134217728`, "manager", "database", "change", "relayed", "--memory", "0.125gb", "--json")
	b.tool(m, "maintenance_mode", "rladmin", "help", "node")
	b.limitedUsers(m)
	b.clean("406", "409", "403")
}

// limitedUsers checks what users with few permissions can see and do.
func (b *browser) limitedUsers(m *machine) {
	b.ask(m, http.MethodPost, "/v1/roles", `{"name":"Owner","management":"db_member","resources":[{"type":"db","uids":[1]}]}`)
	for name, role := range map[string]string{"owner": "Owner", "reader": "None"} {
		b.ask(m, http.MethodPost, "/v1/users", fmt.Sprintf(`{"name":%q,"password":%q,"role_uids":[%s]}`, name, password, b.role(m, role)))
	}
	b.tool(m, "can access sharded", "manager", "role", "grant", "None", "sharded", "Full Access")
	b.login(m, "owner", password)
	b.until("no database can be created", "!quorate.says('Create database')")
	b.press("Log")
	b.until("the log hides other databases", "quorate.says('witness') && !quorate.says('sharded')")
	// Only one request is made. Another could still be on its way when the session ends.
	b.until("roles do not reveal users", `(quorate.asked ??= fetch('/v1/roles').then(r => r.text()).then(t => { quorate.roles = t }),
		quorate.roles?.includes('Owner') && !quorate.roles.includes('reader'))`)
	b.begin(m, "reader", password)
	b.fill("New password", "another password")
	b.press("Log in")
	b.says("Your password was changed")
}

// exports downloads each CSV file, and checks that no cell of it is a formula.
func (b *browser) exports(all []*machine) {
	c := b.connect(all[0], 2)
	b.replies(c, "OK", "CONFIG", "SET", "slowlog-log-slower-than", "0")
	b.replies(c, "OK", "CLIENT", "SETNAME", "=1+1")
	b.replies(c, "x", "ECHO", "x\";=2+2\n@SUM(1)")
	for i, m := range all { // two of them forward the command
		c := b.connect(m, 1)
		b.replies(c, "OK", "CONFIG", "SET", "slowlog-log-slower-than", "0")
		b.replies(c, "OK", "SET", "logged-once", i)
	}
	b.answers(all[0], "/v1/bdbs/1/slowlog?search=logged-once", `"total":3`)
	b.until("downloads are captured", "!!(URL.createObjectURL = blob => (blob.text().then(t => { quorate.file = t }), ''))")
	b.until("nothing is saved", `(click => !!(HTMLAnchorElement.prototype.click = function () { this.download || click.call(this) }))(HTMLElement.prototype.click)`)
	for _, page := range [][]string{{"=1+1", "Databases", "relayed", "Slow log"}, {"cluster_created", "Log"}, {"witness", "Cluster", "Usage report"}} {
		b.press(page[1:]...)
		b.press("Export CSV")
		b.until("the file has "+page[0], "quorate.file?.includes("+quoted(page[0])+") === true")
		var file string
		if err := b.eval("[quorate.file, quorate.file = ''][0]", &file); err != nil {
			b.t.Fatal(err)
		}
		rows, err := csv.NewReader(strings.NewReader(file)).ReadAll()
		if err != nil || len(rows) < 2 || regexp.MustCompile(`(?m)(^|","|;)[\s"]*[=+@-]`).MatchString(file) {
			b.t.Errorf("the export of %s is invalid or has a formula: %v\n%s", page[1:], err, file)
		}
	}
	b.clean()
}

// outage kills the machine of the database that has no replica.
func (b *browser) outage(all []*machine) {
	i := int(regexp.MustCompile(`"node_uid":"(\d)"`).FindStringSubmatch(b.ask(all[0], http.MethodGet, "/v1/bdbs/2/shards", ""))[1][0] - '1')
	dead, name := all[i], fmt.Sprint("re", i+1)
	b.login(all[(i+1)%3], user, password)
	dead.off()
	b.says(name + " is down: relayed is unavailable.")
	live := "!quorate.text('.endpoint, .connect, .copyable').join().includes(" + quoted(dead.address) + ")"
	b.until("the list offers live endpoints", live)
	b.press("witness")
	b.until("the database offers live endpoints", "quorate.says('redis-cli -h') && "+live)
	b.press("Data")
	b.says("The scan is complete.")
	b.press("Machines")
	b.until("new machines join a live one", "quorate.says('manager join') && "+live)
	b.press("Log")
	b.until("each event has seconds, a type, a source and a machine", `quorate.says('Originator') && [...document.querySelectorAll('tbody tr')].every(row =>
		/:\d\d:\d\d\|(Alert|Notification|Configuration)\|[^|]+\|re\d\|/.test([...row.cells].map(c => c.textContent).join('|')))`)
	b.clean()
	b.majorityLost(all, (i+1)%3)
}

// majorityLost leaves only the machine that serves the console.
func (b *browser) majorityLost(all []*machine, survivor int) {
	all[(survivor+1)%3].off()
	down := []string{"re2 and re3", "re1 and re3", "re1 and re2"}[survivor]
	b.press("Databases")
	b.says(down + " are down: 4 databases are unavailable.")
	b.until("the advice covers all databases", "quorate.text('.say p')[0].includes("+quoted("Restart "+down+".")+")")
	for name, shards := range map[string]int{"witness": 1, "sharded": 4, "cluster": 3} {
		b.press("Databases", name)
		b.until("only the failed replicas of "+name+" are unreachable", fmt.Sprintf(
			"document.querySelectorAll('td .part').length === %d && document.querySelectorAll('td .part.gone').length === %d", 3*shards, 2*shards))
	}
	b.press("Databases", "witness", "Data")
	b.says("The database is unavailable because " + down + " are down")
	b.press("Log")
	b.says("last known events", "Originator", "sharded")
	b.clean("409", "503")
}
