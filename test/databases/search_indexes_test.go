package databases

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
)

// TestSearchIndexes checks the module list, permissions and backups of a database with an index.
func TestSearchIndexes(t *testing.T) {
	d := deskWith(t, 1)
	d.enter(0)
	ask := func(method, path string, body any) string {
		t.Helper()
		var answer any
		d.until(path, func() error { return d.api.ask(d.ctx, d.machines[0].address, method, path, body, &answer) })
		return fmt.Sprint(answer)
	}
	d.run(`quorate manager database create shop --port $PORT --memory 200mb --shards 2 --set backup_location=vault`)
	for path, want := range map[string]string{"/v1/modules": "module_name:search", "/v1/bdbs/1": "module_list:[]"} {
		if answer := ask(http.MethodGet, path, nil); !strings.Contains(answer, want) {
			t.Errorf("%s lacks %s: %s", path, want, answer)
		}
	}
	const client = `quorate cli -h $HOST -p $PORT `
	d.await(client+"FT.CREATE bikes PREFIX 1 bike: SCHEMA name TEXT", "OK")
	d.expect(client+"FT.ALIASADD current bikes", "OK")
	d.expect(client+"FT.CONFIG SET TIMEOUT 1", "NOPERM")
	d.run(client + "HSET bike:1 name racer")

	for i, one := range []struct{ rule, search, create, drop string }{
		{"+@all ~*", "bike:1", "OK", "OK"},
		{"+@search ~bike:*", "bike:1", "OK", "OK"},
		{"+@read ~*", "bike:1", "NOPERM", "NOPERM"},
		{"+@all -@dangerous ~*", "bike:1", "OK", "NOPERM"},
		{"+@all ~car:*", "NOPERM", "NOPERM", "NOPERM"},
	} {
		name := fmt.Sprint("app", i)
		ask(http.MethodPost, "/v1/redis_acls", map[string]any{"name": name, "acl": one.rule})
		ask(http.MethodPost, "/v1/bdbs/1/users", map[string]any{"name": name, "password": password, "redis_acl_uid": 4 + i})
		user := managed + "--user " + name
		d.await(user+" FT.SEARCH current racer", one.search)
		d.expect(user+" FT.CREATE other PREFIX 1 bike: SCHEMA name TAG", one.create)
		d.expect(user+" FT.DROPINDEX other", one.drop)
	}

	d.await("quorate manager database backup shop", "keys: 1")
	d.expect("quorate manager database test-restore shop", `Restored backup .*\(keys: 1\)`)
	d.run(`quorate manager action run backup --database shop --set to=shop.rdb`)
	d.expect(client+"FLUSHALL", "OK")
	d.expect(client+"FT.SEARCH current racer", "no such index")
	ask(http.MethodPost, "/v1/bdbs/1/actions/import", map[string]any{"dataset_import_sources": []string{"shop.rdb"}})
	d.await(client+"FT.SEARCH current racer", "bike:1")
}
