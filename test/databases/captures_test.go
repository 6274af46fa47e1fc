package databases

import (
	"fmt"
	"net/http"
	"testing"
)

// TestCaptures checks permissions, metrics, flushes, backups and regions of a database with a
// capture.
func TestCaptures(t *testing.T) {
	d := deskWith(t, 1)
	d.enter(0)
	post := func(path string, body map[string]any) {
		t.Helper()
		d.until(path, func() error { return d.api.ask(d.ctx, d.machines[0].address, http.MethodPost, path, body, nil) })
	}
	d.run(`quorate manager database create orders --port $PORT --memory 200mb --shards 2 --region eu --set backup_location=vault`)
	const client = `quorate cli -h $HOST -p $PORT `
	d.await(client+"CHANGES HEAD log", "no such capture")
	d.expect(client+"CHANGES CREATE log PREFIX order: VALUES 100 KEEP 1mb", "OK")

	for i, one := range []struct{ rule, create, drop, head string }{
		{"+@all ~*", "OK", "^1", `^\d+-\d`},
		{"+@all -@dangerous ~*", "NOPERM", "NOPERM", `^\d+-\d`},
		{"+@read ~*", "NOPERM", "NOPERM", `^\d+-\d`},
		{"+@all ~log", "NOPERM", "NOPERM", `^\d+-\d`},
		{"+@all -@write ~*", "NOPERM", "NOPERM", `^\d+-\d`},
		{"+changes|create ~*", "OK", "NOPERM", "NOPERM"},
	} {
		name := fmt.Sprint("app", i)
		post("/v1/redis_acls", map[string]any{"name": name, "acl": one.rule})
		post("/v1/bdbs/1/users", map[string]any{"name": name, "password": password, "redis_acl_uid": 4 + i})
		changes := managed + "--user " + name + " CHANGES "
		d.await(changes+"CREATE other KEEP 1mb", one.create)
		d.expect(changes+"DROP other", one.drop)
		d.expect(changes+"HEAD log", one.head)
		d.expect(changes+"LIST", map[bool]string{true: "NOPERM", false: "order:"}[one.head == "NOPERM"])
	}
	d.until("the metrics count each capture once", func() error {
		var last map[string]struct{ Captures float64 }
		err := d.api.ask(d.ctx, d.machines[0].address, http.MethodGet, "/v1/bdbs/stats/last/1", nil, &last)
		if err == nil && last["1"].Captures != 2 {
			err = fmt.Errorf("%+v", last)
		}
		return err
	})
	d.expect(client+"CHANGES DROP other", "^1")
	d.expect("quorate manager database regions orders home ALL", "(?i)capture")

	d.run(client + "SET order:1 paid")
	d.await("quorate manager database backup orders", "keys: 1")
	d.expect("quorate manager database test-restore orders", `Restored backup .*\(keys: 1\)`)
	d.run(`quorate manager action run backup --database orders --set to=orders.rdb`)
	d.expect(client+"FLUSHALL", "OK")
	d.await(client+"XREVRANGE log + - COUNT 1", "flush")
	post("/v1/bdbs/1/actions/import", map[string]any{"dataset_import_sources": []string{"orders.rdb"}})
	d.await(client+"XRANGE log - +", "(?s)paid.*flush.*reset.*load")
	d.await(client+"GET order:1", "paid")
}
