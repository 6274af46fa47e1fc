package console

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	"github.com/redis/go-redis/v9"
)

// hostileKey is markup, with bytes that are not text and one that reverses the writing direction.
const (
	hostileKey      = "<img src=x>\"\xff\u202e"
	hostileKeyShown = `<img src=x>"\xff\xe2\x80\xae`
)

// replies waits until a command has a reply, or an error, that contains want.
func (b *browser) replies(c redis.UniversalClient, want string, args ...any) {
	b.t.Helper()
	b.wait(fmt.Sprint(args, " returns ", want), func() error {
		if got := fmt.Sprint(c.Do(b.ctx, args...).Result()); !strings.Contains(got, want) {
			return fmt.Errorf("%.300q", got)
		}
		return nil
	})
}

// run types a command at the prompt, and waits for a reply that contains want.
func (b *browser) run(command, want string) {
	b.t.Helper()
	b.fill("Command", command)
	b.press("Run")
	b.until(command+" returns "+want, "quorate.text('.terminal pre').at(-1).includes("+quoted(want)+")")
}

// edit presses a button, fills in its dialog and confirms it.
func (b *browser) edit(button, action string, fields ...string) {
	b.t.Helper()
	b.press(button)
	b.fill(fields...)
	b.confirm(action)
	b.until("the change is saved", "!document.querySelector('dialog[open]') && !quorate.text('.value button:disabled').includes("+quoted(button)+")")
}

// data uses the Data tab on every topology, with a role for all databases.
func (b *browser) data(all []*machine) {
	b.press("Access control", "Roles", "Admin")
	b.fill("All Databases", "Full Access")
	b.agree("Save")
	b.says("All Databases: Full Access")
	for i, db := range topologies {
		c := b.connect(all[1], i+1)
		seed := c.Pipeline()
		for n := range 2000 {
			seed.Set(b.ctx, fmt.Sprint("user:", n), n, 0)
		}
		for n := range 60 {
			seed.RPush(b.ctx, "t:list", fmt.Sprint("item", n%55))
		}
		for _, args := range [][]any{{"SET", "t:" + hostileKey, "\x00\\\xfe", "EX", 9000}, {"HSET", "t:hash", "f", "v"}, {"SADD", "t:set", "m"},
			{"ZADD", "t:zset", 1.5, "m"}, {"XADD", "t:stream", "1-1", "f", "v"}, {"SETRANGE", "t:large", 70000, "the end"}} {
			seed.Do(b.ctx, args...)
		}
		if _, err := seed.Exec(b.ctx); err != nil {
			b.t.Fatal(err)
		}
		b.press("Databases", db.name, "Data")
		b.says("Connected as Administrator", "The scan is not complete.")
		b.values(c)
		b.press("Memory analysis", "Analyze")
		b.says("were examined", "user:*2,000", "t:large")
		b.press("Command prompt")
		b.run("FENCE leader 1 MULTI", "no transaction was started")
		b.run(`ONCE "an id" FENCE leader 1 AUTH secret`, "select Change user")
		b.run("MULTI", "OK")
		b.run(`SET audited "a secret value"`, "QUEUED")
		b.run("EXEC", "1) OK")
		b.fill("Command", "flushall")
		b.press("Run", "Cancel")
		b.run("get audited", `"a secret value"`)
		b.fill("Command", "flushall")
		b.press("Run")
		b.confirm("Run FLUSHALL")
		b.until("FLUSHALL has run", "quorate.text('.terminal pre').at(-1).endsWith('OK')")
		b.press("Keys")
		b.says("0 keys. The scan is complete.")
		b.replies(c, "OK", "CLIENT", "SETNAME", "worker")
		b.press("Clients", "Disconnect worker")
		b.confirm("Disconnect")
		b.until("the client is gone", "quorate.says('Refresh') && !quorate.says('worker')")
	}
	b.textAndDeletedKeys(b.connect(all[1], len(topologies)))
	b.documents(b.connect(all[1], len(topologies)))
	b.moduleTypes(b.connect(all[1], len(topologies)))
	b.promptKeys()
	log, err := os.ReadFile(filepath.Join(all[0].Dir(), "audit.log"))
	if text := string(log); err != nil || !strings.Contains(text, `"command":"SET","keys":["audited"],"outcome":"ok"`) || strings.Contains(text, "secret") {
		b.t.Errorf("the audit log lacks a change or has a value: %v\n%s", err, text)
	}
	b.clean("406", "409") // confirmations, and the edit of a changed value
}

// values views and changes a key of each type.
func (b *browser) values(c redis.UniversalClient) {
	b.fill("Pattern", "t:*", "Type", "String")
	b.says("2 keys. The scan is complete.")
	b.press("t:" + hostileKeyShown)
	b.says(`\x00\\\xfe`)
	b.until("the key is not markup", "!document.querySelector('main img')")
	b.edit("Edit value", "Save value", "Value", `\x01"secret\\`)
	b.replies(c, "\x01\"secret\\", "GET", "t:"+hostileKey)
	b.edit("Remove TTL", "Remove TTL") // which is offered only if the edit kept it
	b.replies(c, "-1", "TTL", "t:"+hostileKey)
	b.press("t:large", "Next page")
	b.says("the end")

	b.fill("Type", "All types")
	b.press("t:hash", "Edit")
	b.replies(c, "0", "HSET", "t:hash", "f", "theirs")
	b.fill("Value", "mine")
	b.confirm("Save value")
	b.says("changed or deleted in the meantime")
	b.replies(c, "[1]", "HEXPIRE", "t:hash", 9000, "FIELDS", 1, "f")
	b.press("Cancel", "Reload")
	b.says("theirs")
	b.until("the field has a TTL", `/^2\sh/.test(quorate.text('td[data-name=TTL]')[0])`)
	b.edit("Edit", "Save value", "Value", "a\\n\nb")
	b.replies(c, "a\\n\nb", "HGET", "t:hash", "f")

	b.press("t:list", "Next page")
	b.says("item54")
	b.edit("Delete", "Delete element") // the last one, which has a duplicate on the first page
	b.replies(c, "[4]", "LPOS", "t:list", "item4", "COUNT", 0)
	b.press("t:set")
	b.edit("Set TTL", "Set TTL", "TTL", "9000")
	b.edit("Edit", "Save value", "Member", "n")
	b.replies(c, "[n]", "SMEMBERS", "t:set")
	b.replies(c, "1", "PERSIST", "t:set") // the edit kept the TTL
	b.press("t:zset")
	b.edit("Edit", "Save value", "Score", "2.5")
	b.replies(c, "2.5", "ZSCORE", "t:zset", "m")
	b.replies(c, "OK", "XGROUP", "CREATE", "t:stream", "workers", 0)
	b.press("t:stream")
	b.says("f: v", "workers0-0001")
	b.edit("Delete key", "Delete key")
	b.says("6 keys.", "The key does not exist.")
}

// documents shows JSON documents of three sizes, and edits the smallest.
func (b *browser) documents(c redis.UniversalClient) {
	b.replies(c, "OK", "JSON.SET", "doc small", "$", `{"id":9007199254740993}`)
	b.replies(c, "OK", "JSON.SET", "doc long", "$", `"`+strings.Repeat("€", 30000)+`"`)
	b.replies(c, "OK", "JSON.SET", "doc huge", "$", `"`+strings.Repeat("x", 4<<20)+`"`)
	b.press("Scan", "doc small")
	b.says(`"id": 9007199254740993`)
	b.edit("Edit document", "Save document", "Document", `{"text": "a\nb"}`)
	b.replies(c, `{"text":"a\nb"}`, "JSON.GET", "doc small")
	b.press("doc long")
	b.says("Only the first 64 KB are shown.")
	b.until("the text is cut", `document.querySelector('.value pre').textContent === '"' + '€'.repeat(21845)`)
	b.press("doc huge")
	b.says("This document is too large to show.")
	b.replies(c, "1", "DEL", "doc huge")
}

// textAndDeletedKeys checks text that could be mistaken for binary data, and that adding an element
// does not recreate a deleted key.
func (b *browser) textAndDeletedKeys(c redis.UniversalClient) {
	b.replies(c, "OK", "SET", "euros", strings.Repeat("€", 70000), "EX", 8999)
	b.replies(c, "OK", "SET", "lines", "a\r\nb")
	b.press("Keys")
	b.until("the TTL is precise", `/2\sh 2\d\smin/.test(quorate.text('.tree').join())`)
	b.press("euros", "Text", "Next page")
	b.says("Bytes 65,535 to")
	b.press("Text", "lines")
	b.edit("Edit value", "Save value", "Value", "c\nd")
	b.replies(c, "c\r\nd", "GET", "lines")
	for _, one := range []struct {
		button, field string
		create        []any
	}{
		{"Add field", "Field", []any{"HSET", "a hash", "f", "v"}},
		{"Add member", "Member", []any{"SADD", "a set", "m"}},
		{"Add member", "Score", []any{"ZADD", "a zset", 1, "m"}},
		{"Add element", "Element", []any{"RPUSH", "a list", "e"}},
		{"Add message", "Field", []any{"XADD", "a stream", "1-1", "f", "v"}},
	} {
		key := fmt.Sprint(one.create[1])
		b.replies(c, "1", one.create...)
		b.press("Scan", key)
		b.edit(one.button, one.button, one.field, "2")
		b.press(one.button)
		b.replies(c, "1", "DEL", key)
		b.fill(one.field, "3")
		b.confirm(one.button)
		b.says("deleted in the meantime")
		b.replies(c, "none", "TYPE", key)
		b.press("Cancel")
	}
	b.replies(c, "", "LEASE", "ACQUIRE", "a lease", "me", 600000)
	b.press("Scan", "a lease")
	b.says("is a lease with token 1", "of 600 s left, and 0 attached keys")
	b.edit("Delete key", "Delete key")
}

// promptKeys checks completion, hints, history and the bounds of the prompt.
func (b *browser) promptKeys() {
	b.press("Command prompt")
	b.fill("Command", "hincrbyf")
	b.says("HINCRBYFLOAT")
	b.do(chromedp.KeyEvent(kb.Tab))
	b.says("HINCRBYFLOAT key field increment")
	b.do(chromedp.KeyEvent(kb.ArrowUp))
	b.until("the last command is recalled", "quorate.value('Command') === 'flushall'")
	b.run("BLPOP nothing 0", "The timeout was limited")
	b.run("SUBSCRIBE news", "Stopped listening")
	for _, invalid := range []string{"get", "nonsense"} {
		b.run("MULTI", "OK")
		b.run("set x 1", "QUEUED")
		b.run(invalid, "QUEUED")
		b.run("EXEC", "nothing was executed")
	}
	b.run("hello 3", "always uses RESP2")
	b.run("help get", "GET key")
	b.run("secret", "Unknown command")
	b.run("CONFIG SET maxmemory 1", "NOPERM")
}

// dataRights checks that the database's ACL, and nothing else, decides what the Data tab can do.
func (b *browser) dataRights(all []*machine) {
	m, c := all[0], b.connect(all[0], 1)
	b.replies(c, "OK", "MSET", "public:1", "visible", "private:1", "hidden")
	b.ask(m, http.MethodPost, "/v1/users", fmt.Sprintf(`{"name":"ann","password":%q,"role_uids":[%s]}`, password, b.role(m, "DB Viewer")))
	b.ask(m, http.MethodPost, "/v1/redis_acls", `{"name":"Public","acl":"+@read ~public:*"}`)
	b.ask(m, http.MethodPost, "/v1/bdbs/1/users", `{"name":"app","password":"secret of app","redis_acl_uid":1}`)
	b.login(m, "ann", password)
	b.press("witness", "Data")
	b.fill("Database password", "anything") // which a default user without a password would accept
	b.press("Connect")
	b.says("requires the permission update_bdb")
	b.fill("Database user", "app")
	b.press("Connect")
	b.says("rejected the user name or password")
	b.fill("Database password", "secret of app")
	b.press("Connect", "private:1")
	b.says("Connected as app", "hidden")

	b.ask(m, http.MethodPut, "/v1/bdbs/1", `{"roles_permissions":[{"role_uid":`+b.role(m, "DB Viewer")+`,"redis_acl_uid":4}]}`)
	b.press("Change user", "Overview", "Data", "public:1")
	b.says("Connected as ann", "visible", "1 more key is hidden. The browser hides keys that your ACL")
	if log := b.tool(m, "", "manager", "database", "acl-log", "1"); strings.Contains(log, "private:1") || !strings.Contains(log, "app") {
		b.t.Errorf("after browsing, the ACL log must list the failed login and no denied key:\n%s", log)
	}
	b.until("no change is offered", "!quorate.says('Delete key') && !quorate.says('Edit value')")
	b.press("Clients")
	b.says("NOPERM")
	b.press("Captures and leases", "Create capture")
	b.fill("Stream name", "public:changes")
	b.confirm("Create capture")
	b.says("NOPERM")
	b.press("Cancel", "Command prompt")
	b.run("GET private:1", "NOPERM")
	b.run("CONFIG SET notify-keyspace-events KEA", "NOPERM")
	b.run("RESET", "not available")
	b.ask(m, http.MethodPut, "/v1/bdbs/1", `{"roles_permissions":[]}`)
	b.run("GET public:1", "You have no account")
	if log, err := os.ReadFile(filepath.Join(m.Dir(), "audit.log")); err != nil || strings.Contains(string(log), "secret") {
		b.t.Errorf("the audit log has a password: %v", err)
	}
	b.clean("403", "406")
}
