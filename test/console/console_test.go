package console

import (
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	"github.com/redis/go-redis/v9"

	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/machines"
)

func TestMain(m *testing.M) {
	if err := harness.CheapKeys(); err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
	if err := machines.Private(harness.Prepare); err != nil && !errors.Is(err, harness.ErrNoBinary) {
		fmt.Println(err)
		os.Exit(1)
	}
	os.Exit(m.Run())
}

const user, password = "admin@redis.com", "redis123"

// TestConsole does what the course has its students do, and what people do then, one after the other: a cluster and a browser take a while to start.
func TestConsole(t *testing.T) {
	all := start(t, 3)
	b := open(t)
	b.setUp(all)
	b.reads("db-1 is as it was at 2026-12-23 07:59:58 UTC, since 08:31 UTC.", "db-1 is as it was at 23 Dec, 07:59, since 08:31.")
	b.surviveBrokenBody()
	port, secret := b.create(all)
	b.failOver(all)
	b.grow(all, port, secret)
	b.allow(all, port)
	b.clean("406", "create_cluster") // of what can't be, and where a broken connection had the cluster be made twice
	b.watch(all)
	b.clean("404") // of a database that has just been deleted
	t.Run("roles", func(t *testing.T) { b.look(t, all) })
	b.clean()
	b.buttons(all, secret)
	b.clean("406", "401", "409", "404") // of what can't be, while a password or the database changes, and of one that has just been deleted
	b.forget(all)
	b.clean("401", "409 () "+all[0].page()+"v1/bdbs/1?dry_run") // of who has to log in again, and what comes of a setting while the last change goes on
}

// TestLoss is what people do when machines die, one after the other.
func TestLoss(t *testing.T) {
	all := start(t, 3)
	b := open(t)
	b.setUp(all)
	b.create(all)
	b.clean("406", "create_cluster")
	b.login(all[0], user, password)
	b.lose(all)
}

// setUp makes a cluster of three machines (exercise E21).
func (b *browser) setUp(all []*machine) {
	b.t.Helper()
	for i, m := range all {
		b.visit("https://" + m.address + ":9443/") // which leads to the console
		b.says("This machine is not in a cluster yet.")
		if i == 0 {
			b.press("Create cluster")
			b.fill("Cluster name", "cluster.local", "Email", user, "Password", password)
			b.press("Next")
		} else {
			b.press("Join cluster")
			b.fill("Address", []string{all[0].page(), all[0].address}[i%2], "Email", user, "Password", password)
			b.press("Join")
		}
		b.says("No database yet.")
	}
	b.ask(all[0], http.MethodPut, "/v1/cluster", `{"alert_settings":{"node_persistent_storage":false,"node_memory":false}}`) // the tests' machine may be full
}

// surviveBrokenBody checks that a read is repeated if its connection breaks after the headers.
func (b *browser) surviveBrokenBody() {
	b.t.Helper()
	b.until("the read is repeated", `(quorate.broken ??= import('/api.js').then(async api => {
		const real = window.fetch
		window.fetch = async () => {
			window.fetch = real
			return new Response(new ReadableStream({start: body => body.error(new TypeError('network changed'))}))
		}
		quorate.cluster = await api.get('/v1/cluster')
	}), quorate.cluster?.name === 'cluster.local')`)
}

// create makes a database in two steps (exercise E7), and connects with what the page says.
func (b *browser) create(all []*machine) (port, secret string) {
	b.t.Helper()
	b.press("Create database", "Next")
	b.press("Advanced options")
	b.fill("Name", "db-1", "Memory limit", "200 MB", "Port", "12000")
	b.says("Each machine reserves", "The database has no password")
	b.fill("Require a password", "true")
	b.fill("Port", "9443")
	b.says("must be between 10000 and 19999")
	b.fill("Port", "12000")
	b.press("Activate")
	b.says("db-1 is available.")
	lines := strings.Split(b.text("dd code"), "\n")
	if len(lines) != 3 || !strings.HasSuffix(lines[0], ":12000") || !strings.HasPrefix(lines[2], "redis-cli ") {
		b.t.Fatalf("the page says how to connect: %q", lines)
	}
	c := redis.NewClient(&redis.Options{Addr: lines[0], Password: lines[1]})
	defer c.Close()
	if err := c.Set(b.ctx, "hello", "world", 0).Err(); err != nil {
		b.t.Fatal(err)
	}
	return "12000", lines[1]
}

// failOver starts a manual failover of db-1, which must still have one shard, and waits until
// another machine is its primary.
func (b *browser) failOver(all []*machine) {
	b.t.Helper()
	// awaitPrimary returns the ID of the primary's machine once that differs from old.
	awaitPrimary := func(old string) (id string) {
		b.wait("db-1 has a primary", func() error {
			var replicas []struct {
				Role    string `json:"role"`
				Machine string `json:"node_uid"`
			}
			answer := b.ask(all[0], http.MethodGet, "/v1/bdbs/1/shards", "")
			if err := json.Unmarshal([]byte(answer), &replicas); err != nil {
				return err
			}
			for _, r := range replicas {
				if r.Role == "master" && r.Machine != old {
					id = r.Machine
					return nil
				}
			}
			return errors.New(answer)
		})
		return id
	}
	old := awaitPrimary("")
	b.press("Databases", "db-1")
	b.fill("Action", "Fail over to another replica")
	b.press("Fail over")
	awaitPrimary(old)
	b.answers(all[2], "/v1/bdbs/1?fields=status", `"status":"active"`) // It serves the page.
	b.staleChoice(all[0], old)
	b.press("Databases")
	b.says("Create database")
}

// staleChoice selects a failover to a replica, which then becomes the witness.
func (b *browser) staleChoice(m *machine, replica string) {
	b.t.Helper()
	b.fill("Action", "Fail over to re"+replica)
	// post sends a request about the primary or the other replica, and checks its outcome.
	post := func(action, role, fields, want string) {
		b.until("the last outcome is cleared", "delete quorate.posted && delete quorate.outcome")
		b.until(action+" is "+want, fmt.Sprintf(`(quorate.posted ??= import('/api.js').then(async ({ask, get}) => {
			const db = await get('/v1/bdbs/1'), shards = await get('/v1/bdbs/1/shards')
			quorate.outcome = await ask('POST', '/v1/shards/actions/%s', {shard_uids: [shards.find(s => s.role === %q).uid], %s})
				.then(() => 'accepted', error => error.code)
		}), quorate.outcome === %q)`, action, role, fields, want))
	}
	post("failover", "master", "target_node_uid: db.witness_node", "failover_not_possible")
	post("migrate", "master", "require_move: true, target_node_uid: "+replica, "migrate_not_possible")
	post("migrate", "slave", "require_move: true, target_node_uid: db.witness_node", "accepted")
	b.answers(m, "/v1/bdbs/1?fields=status,witness_node", `"status":"active","witness_node":`+replica)
	b.says("is no longer possible")
	b.until("no other action is selected", "quorate.value('Action') === '' && !document.querySelector('option[value=\"lead "+replica+"\"]')")
	b.clean("406", "409", "create_cluster")
}

// grow has a database use all machines while clients go on (exercise E25).
func (b *browser) grow(all []*machine, port, secret string) {
	b.t.Helper()
	c := redis.NewClient(&redis.Options{Addr: all[1].address + ":" + port, Password: secret})
	defer c.Close()
	ended, stopped := make(chan struct{}), make(chan error, 1)
	go func() { // ends with ended
		for i := 0; ; i++ {
			select {
			case <-ended:
				stopped <- nil
				return
			default:
			}
			if err := c.Set(b.ctx, fmt.Sprint("key:", i), i, 0).Err(); err != nil {
				stopped <- err
				return
			}
		}
	}()
	b.do(chromedp.KeyEvent("/"))                                                                                // by the keyboard alone
	b.until("the key is only for the page", "(document.querySelector('dialog[open] input').value = '') === ''") // chromedp types it all the same
	b.do(chromedp.SendKeys(chromedp.CSS("dialog[open] input"), "db-1"+kb.Enter))
	b.says("Shards and replicas")
	b.press("Configuration")
	b.fill("Database clustering", "true", "Number of shards", "4")
	b.says("Moves keys while the database stays available.")
	b.fill("Memory limit", "20 GB")
	b.says("Not possible.", "1.")
	b.fill("Memory limit", "300 MB")
	b.press("Update")
	b.press("Overview")
	b.until("there are four shards", "document.querySelectorAll('section table tbody tr').length === 4")
	close(ended)
	if err := <-stopped; err != nil {
		b.t.Errorf("a client that went on: %v", err)
	}
}

// allow lets somebody use one kind of commands, and then another one (exercise E9).
func (b *browser) allow(all []*machine, port string) {
	b.t.Helper()
	b.press("Access control", "Redis ACLs")
	b.fill("Name", "Geo", "Allowed commands", "Geo", "Test a command", "SET fa la")
	b.says("Denied")
	b.press("Add ACL")
	b.says("+@geo ~*")
	b.press("Roles", "Add role")
	b.fill("Name", "Students", "Cluster management role", "None", "db-1", "Geo")
	b.press("Add role")
	b.says("db-1: Geo")
	b.press("Users", "Add user")
	b.fill("Name", "ann", "Students", "true", "Password", "annspassword")
	b.press("Add user")
	b.says("2 users")

	c := redis.NewClient(&redis.Options{Addr: all[2].address + ":" + port, Username: "ann", Password: "annspassword", PoolSize: 1})
	defer c.Close()
	b.wait("this node knows the user", func() error {
		return c.GeoAdd(b.ctx, "Sicily", &redis.GeoLocation{Longitude: 13.361389, Latitude: 38.115556, Name: "Palermo"}).Err()
	})
	if err := c.Set(b.ctx, "fa", "la", 0).Err(); err == nil || !strings.HasPrefix(err.Error(), "NOPERM") {
		b.t.Errorf("SET is answered by %v", err)
	}
	b.press("Redis ACLs", "Geo")
	b.fill("ACL rule", "+@geo +@string ~*")
	b.agree("Save ACL")
	b.says("+@geo +@string ~*")
	b.wait("the same connection may do more", func() error { return c.Set(b.ctx, "fa", "la", 0).Err() })
}

// watch has a program make and use a database, as the course does, while somebody looks (exercise E37).
func (b *browser) watch(all []*machine) {
	b.t.Helper()
	b.press("Databases")
	b.ask(all[0], http.MethodPost, "/v1/bdbs", `{"name":"db-2","memory_size":52428800,"sharding":false,"shards_count":1,"type":"redis","proxy_policy":"single","shards_placement":"dense","port":12001}`)
	b.says("db-2")
	b.until("it is served", `quorate.text("main h1")[0].includes("2 databases are available")`)
	c := redis.NewClient(&redis.Options{Addr: all[0].address + ":12001"})
	defer c.Close()
	b.press("db-2", "10 s")
	b.wait("db-2 accepts a write", func() error { return c.Set(b.ctx, "a", "b", 0).Err() })
	b.until("there are figures of keys", "[...document.querySelectorAll('.graph')].some(g => g.textContent.startsWith('Total keys') && /[1-9]$/.test(g.querySelector('.now')?.textContent ?? ''))")
	b.ask(all[1], http.MethodDelete, "/v1/bdbs/2", "")
	b.says("Deleted") // in another window
	b.press("Databases")
	b.until("it isn't there any more", "!quorate.says('db-2')")
}

// begin is somebody who begins anew, and says who he is.
func (b *browser) begin(m *machine, who, secret string) {
	b.t.Helper()
	b.clearCookies()
	b.visit("about:blank") // else only the part behind # would change
	b.visit(m.page())
	b.says("Log in")
	b.fill("Email", who, "Password", secret)
	b.press("Log in")
	b.until("there is an answer", `!document.querySelector("input[type=password]") || quorate.says("he roles of")`)
}

// login is begin for who may see the first page.
func (b *browser) login(m *machine, who, secret string) {
	b.t.Helper()
	b.begin(m, who, secret)
	b.until("the first page is there", "quorate.text('h2').some(t => / on \\d machines?/.test(t))")
}

// look shows each role what it may see, without an error, and offers nothing that would be refused (exercise E11).
func (b *browser) look(t *testing.T, all []*machine) {
	b.ask(all[0], http.MethodPost, "/v1/roles", `{"name":"People","management":"user_manager"}`)
	for i, one := range []struct{ role, pages, not, tabs string }{
		{"None", "", "", ""},
		{"DB Viewer", "Databases Machines Cluster Alerts Access control", "Create database,Add user,Add role,LDAP,Fail over", "Overview,Metrics,Data,Configuration,Users,Backups,Regions"},
		{"DB Member", "Databases Machines Cluster Alerts Access control Log", "Add user,Add role,LDAP", "Overview,Metrics,Data,Configuration,Users,Backups,Regions,Slow log"},
		{"Cluster Viewer", "Databases Machines Cluster Alerts Access control Log", "Create database,Add user,Add role,LDAP,Fail over", "Overview,Metrics,Data,Configuration,Users,Backups,Regions"},
		{"Cluster Member", "Databases Machines Cluster Alerts Access control Log", "Add user,Add role,LDAP", "Overview,Metrics,Data,Configuration,Users,Backups,Regions,Slow log"},
		{"People", "Databases Machines Cluster Alerts Access control Log", "Create database,Fail over", "Overview,Metrics,Data,Configuration,Users,Backups,Regions,Slow log"},
		{"Admin", "Databases Machines Cluster Alerts Access control Log", "", "Overview,Metrics,Data,Configuration,Users,Backups,Regions,Slow log"},
	} {
		name, m := fmt.Sprint("role", i), all[i%3]
		b.ask(all[0], http.MethodPost, "/v1/users", fmt.Sprintf(`{"name":%q,"password":%q,"role_uids":[%s]}`, name, password, b.role(all[0], one.role)))
		t.Run(one.role, func(t *testing.T) {
			t.Parallel() // each mostly waits
			b := b.another(t)
			if one.pages == "" {
				b.begin(m, name, password)
				b.says("he roles of " + name + " grant only data access")
				b.clean("403")
				return
			}
			b.login(m, name, password)
			if pages := strings.Join(strings.Fields(b.text("#nav a")), " "); pages != one.pages {
				t.Errorf("the pages are %s, want %s", pages, one.pages)
			}
			b.press("db-1")
			b.says("Shards and replicas")
			if tabs := strings.ReplaceAll(b.text(".tabs a"), "\n", ","); tabs != one.tabs {
				t.Errorf("of a database there are %s, want %s", tabs, one.tabs)
			}
			b.press("Configuration")
			b.says("Eviction policy")
			b.until("only members can edit", fmt.Sprintf("!document.querySelector('main :is(input, select, textarea):enabled') === %t", strings.Contains(one.not, "Create database")))
			b.tour(strings.Split(one.not, ","))
			b.clean()
		})
	}
}

// role returns the number of a role.
func (b *browser) role(m *machine, name string) string {
	b.t.Helper()
	var all []struct {
		ID   int    `json:"uid"`
		Name string `json:"name"`
	}
	if err := json.Unmarshal([]byte(b.ask(m, http.MethodGet, "/v1/roles", "")), &all); err != nil {
		b.t.Fatal(err)
	}
	for _, one := range all {
		if one.Name == name {
			return strconv.Itoa(one.ID)
		}
	}
	b.t.Fatalf("there is no role %s", name)
	return ""
}

// forget ends the session of somebody who types: nothing of that is lost.
func (b *browser) forget(all []*machine) {
	b.t.Helper()
	b.login(all[0], user, password)
	b.press("db-1", "Configuration")
	b.fill("Memory limit", "350 MB")
	b.clearCookies()
	b.says("Log in again")
	b.fill("Password", "wrong")
	b.press("Log in")
	b.says("or the account is locked")
	b.fill("Password", password)
	b.press("Log in")
	b.until("the dialogue has gone", "document.querySelector('dialog[open]') === null")
	b.until("what was typed is there", "quorate.value('Memory limit') === '350 MB'")
	b.ask(all[1], http.MethodPut, "/v1/bdbs/1", `{"max_connections":500}`) // somebody else changes it, too
	b.until("that is shown", "quorate.value('Connection limit') === '500' && quorate.value('Memory limit') === '350 MB'")
	b.press("Update")
	b.until("it is saved", "document.querySelector('.save').hidden")
}

// lose has the machine die that serves the page while somebody types, and then most others.
func (b *browser) lose(all []*machine) {
	b.t.Helper()
	b.press("Databases", "db-1", "Configuration")
	b.fill("Memory limit", "360 MB")
	// What isn't needed for the first picture comes half a second later, and from then on the page needs nobody.
	b.until("all parts of the page are there", `["elsewhere", "databases", "machines", "cluster"].every(part => performance.getEntriesByType("resource").some(r => r.name.endsWith("/" + part + ".js")))`)
	all[0].off()
	b.says("Not up to date", "This information is", "Or continue on")
	b.press("Databases") // pages need nobody
	b.says("status is unknown")
	b.press("db-1")
	b.says("Shards and replicas")
	b.press("Configuration")
	b.fill("Memory limit", "370 MB")
	b.until("it goes on at the first that answers", "document.querySelector('#stale a.button')?.href.includes('370') && (document.querySelector('#stale a.button').click(), true)")
	b.says("Log in")
	b.fill("Email", user, "Password", password)
	b.press("Log in")
	b.says("Carried over from the other machine, and not saved yet: Memory limit.")
	b.until("what was typed is there", "quorate.value('Memory limit') === '370 MB'")
	b.clean("ERR_")

	b.press("Machines")
	b.says("re1 is down.")
	b.press("re1", "Remove re1", "Remove from cluster")
	b.answers(all[1], "/v1/logs", `"type":"cluster_node_remove_completed"`)
	b.login(all[2], user, password)
	all[1].off()
	b.press("Cluster", "Settings", "Preview recovery")
	b.says("Unreachable: re2", "continues") // with one copy or the only one, as far as the cluster has come
	b.press("These machines are permanently lost", "Recover the cluster")
	b.says("Recovery has started.")
	b.answers(all[2], "/v1/logs", `"type":"cluster_recovered"`)
	b.login(all[2], user, password)
	b.press("Machines", "re2", "Remove re2", "Remove from cluster") // a new authority waits for all machines
	b.press("Machines")
	b.says("The machine is up.")
	b.press("Cluster", "Settings")
	b.agree("Replace the CA")
	b.says("A new CA is trusted")
	b.agree("Retire the old CA") // sessions end with it
	b.answers(all[2], "/v1/cluster/authority", `"status":"retiring"`)
}

// answers waits until a route's answer has what a pattern says.
func (b *browser) answers(m *machine, path, pattern string) {
	b.t.Helper()
	b.wait(path+" has "+pattern, func() error {
		if answer := b.ask(m, http.MethodGet, path, ""); !regexp.MustCompile(pattern).MatchString(answer) {
			return errors.New(answer)
		}
		return nil
	})
}

// insecure accepts the certificates of the test's own managers.
var insecure = http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true}}

// ask has a program send a request, and returns what is answered.
func (b *browser) ask(m *machine, method, path, body string) (text string) {
	b.t.Helper()
	b.wait(method+" "+path, func() error { // a database that is just being changed is refused
		r, err := http.NewRequestWithContext(b.ctx, method, "https://"+m.address+":9443"+path, strings.NewReader(body))
		if err != nil {
			return err
		}
		r.SetBasicAuth(user, password)
		answer, err := insecure.Do(r)
		if err != nil {
			return err
		}
		defer answer.Body.Close()
		all, err := io.ReadAll(answer.Body)
		if err != nil || answer.StatusCode != http.StatusOK {
			return fmt.Errorf("%s %s %v", answer.Status, all, err)
		}
		text = string(all)
		return nil
	})
	return text
}
