package databases

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
)

// referenceBody is the request of Redis Enterprise's reference, with the addresses of two clusters, and the user of both.
const referenceBody = `{"default_db_config": {"name": "sample-crdb", "memory_size": 214748365}, "name": "sample-crdb", "instances": [
	{"cluster": {"url": "http://%[1]s:9443", "credentials": {"username": %[3]q, "password": %[4]q}, "name": "cluster-1"}, "compression": 6},
	{"cluster": {"url": "http://%[2]s:9443", "credentials": {"username": %[3]q, "password": %[4]q}, "name": "cluster-2"}, "compression": 6}]}`

// instanceAt is what the test reads of a database.
type instanceAt struct {
	database
	CRDT bool   `json:"crdt"`
	GUID string `json:"crdt_guid"`
	Size int64  `json:"memory_size"`
}

// crdbCLI runs crdb-cli on a machine, and returns what it has written, which has to have something.
func (w *world) crdbCLI(m *machine, words, want string) string {
	w.t.Helper()
	said, err := w.run(m, "", "crdb-cli "+words)
	if w.t.Logf("%s:\n%s", words, said); !strings.Contains(strings.Join(strings.Fields(said), " "), want) || (err != nil) != strings.Contains(strings.ToLower(said), "error: ") {
		w.t.Fatalf("no %q, or a wrong status: %v", want, err)
	}
	return said
}

// instanceOn returns the database of a cluster that has a name, nil if there is none.
func (w *world) instanceOn(m *machine, name string) *instanceAt {
	w.t.Helper()
	var all []*instanceAt
	w.must(w.api.ask(w.ctx, m.address, http.MethodGet, "/v1/bdbs", nil, &all))
	for _, d := range all {
		if d.Name == name {
			return d
		}
	}
	return nil
}

// clientOf returns a client of that.
func (w *world) clientOf(m *machine, name, password string) *redis.Client {
	at := w.instanceOn(m, name).Endpoints[0]
	c := redis.NewClient(&redis.Options{Addr: net.JoinHostPort(at.Addresses[0], fmt.Sprint(at.Port)), Password: password, MaxRetries: -1})
	w.t.Cleanup(func() { c.Close() })
	return c
}

// counts waits until all have a number in the key n; 0: no key.
func (w *world) counts(want int, all ...*redis.Client) {
	w.t.Helper()
	for _, c := range all {
		w.until(fmt.Sprint("n is ", want), func() error {
			if got, err := c.Get(w.ctx, "n").Int(); got != want || err != nil && !errors.Is(err, redis.Nil) {
				return errors.Join(err, fmt.Errorf("it is %d", got))
			}
			return nil
		})
	}
}

// crdbShows waits until a cluster says this about the regions of database1.
func (w *world) crdbShows(m *machine, want string) {
	w.t.Helper()
	w.until(want, func() error {
		if said, err := w.typed(m, "", "regions database1"); !strings.Contains(strings.Join(strings.Fields(said), " "), want) {
			return errors.Join(err, errors.New(said))
		}
		return nil
	})
}

const taskFinished = "Status changed: started -> finished"

// byCRDBCLI does what Redis Enterprise's tutorials do with crdb-cli, in two clusters.
func (w *world) byCRDBCLI(t *testing.T, eu, us *machine) {
	instance := func(name string, m *machine, password string) string {
		return fmt.Sprintf(" --instance fqdn=%s,url=https://%s:9443,username=%s,password=%s", name, m.address, user, password)
	}
	inEU, inUS := fmt.Sprintf(" --instance fqdn=%s,username=%s,password=%s", eu.address, user, password), instance("us.local", us, password)
	const create = "crdb create --name database1 --memory-size 100MB --port 12001 --password for-clients" +
		` --default-db-config {"shard_key_regex":[{"regex":"(?<tag>...)custom"}]}`
	w.crdbCLI(eu, create+inEU+instance("us.local", us, "not-the-password"), "Error: us.local: wrong user name or password")
	said := w.crdbCLI(eu, create+inEU+inUS, taskFinished)
	guid := regexp.MustCompile(`CRDB GUID Assigned: crdb:(\S+)`).FindStringSubmatch(said)[1]
	of := " --crdb-guid " + guid
	w.crdbCLI(eu, "task status --task-id "+strings.Fields(said)[1], "Operation: create_crdb Status: finished")
	w.crdbCLI(us, "crdb list", guid+" database1 1 "+eu.address+" "+guid+" database1 2 us.local")
	one, other := w.clientOf(eu, "database1", "for-clients"), w.clientOf(us, "database1", "for-clients")
	w.must(errors.Join(one.Incr(w.ctx, "n").Err(), other.Incr(w.ctx, "n").Err()))
	w.counts(2, one, other)
	w.awaitIdle(eu, "database1", 1)
	if list := one.ClientList(w.ctx).Val(); !strings.Contains(list, " flags=L ") {
		t.Errorf("no connection is marked as a region link:\n%s", list)
	}
	const threshold = "slowlog-log-slower-than"
	w.must(one.ConfigSet(w.ctx, threshold, "1234").Err())

	w.crdbCLI(us, "crdb update --memory-size 120MB"+of, taskFinished)
	w.crdbCLI(eu, "crdb get"+of, "memory_size: 125829120")
	d := w.instanceOn(eu, "database1")
	if !d.CRDT || d.GUID != guid || d.Size != 120<<20 {
		t.Errorf("the instance is %+v", d)
	}
	var whole json.RawMessage
	w.must(w.api.ask(w.ctx, eu.address, http.MethodGet, fmt.Sprint("/v1/bdbs/", d.UID), nil, &whole))
	if !strings.Contains(string(whole), "...)custom") {
		t.Errorf("the instance lacks the custom hashing policy: %s", whole)
	}
	if got := other.ConfigGet(w.ctx, threshold).Val()[threshold]; got != "10000" {
		t.Errorf("after CONFIG SET in the other instance, %s is %q", threshold, got)
	}
	w.must(w.api.ask(w.ctx, eu.address, http.MethodPut, fmt.Sprint("/v1/bdbs/", d.UID, "?dry_run"), whole, nil))
	if said := w.crdbCLI(us, "crdb health-report"+of, `"active_config_version": 2`); strings.Count(said, `"status": "up"`) != 2 {
		t.Error("not both links are up")
	}

	// The first instance leaves while its client writes.
	acknowledged := make(chan int, 1)
	go func() { // ends with that instance
		n := 0
		for one.Incr(w.ctx, "busy").Err() == nil {
			n++
		}
		acknowledged <- n
	}()
	w.crdbCLI(eu, "crdb remove-instance --instance-id 1"+of, taskFinished)
	if got, err := other.Get(w.ctx, "busy").Int(); got < max(1, <-acknowledged) || w.instanceOn(eu, "database1") != nil {
		t.Errorf("writes are lost, or the instance is left: %d, %v", got, err)
	}
	w.crdbCLI(us, "crdb add-instance"+of+inEU, taskFinished)
	one = w.clientOf(eu, "database1", "for-clients")
	w.must(errors.Join(one.Incr(w.ctx, "n").Err(), other.Incr(w.ctx, "n").Err()))
	w.counts(4, one, other)
	w.crdbShows(us, "us.local active here")
	w.crdbCLI(eu, "crdb flush"+of, taskFinished)
	w.counts(0, one, other)

	// Homes that people have given stay.
	for _, words := range []string{"home us.local", "home ALL --keys cache:*"} {
		_, err := w.typed(us, "", "regions database1 "+words)
		w.must(err)
	}
	w.crdbCLI(us, "crdb remove-instance --instance-id 3"+of, taskFinished)
	w.crdbCLI(us, "crdb add-instance"+of+inEU, taskFinished)
	w.crdbShows(eu, "STATE cache:* ALL writes * us.local writes")

	w.crdbCLI(us, "crdb remove-instance --instance-id 4 --force"+of, taskFinished)
	w.crdbCLI(eu, "crdb delete"+of, "instance 4 was removed")
	w.crdbCLI(eu, "crdb purge-instance --instance-id 4"+of, taskFinished)
	w.must(other.Incr(w.ctx, "n").Err())
	w.crdbCLI(us, "crdb delete"+of, taskFinished)
	w.crdbCLI(us, "task list", "delete_crdb finished")
}

// byCRDBRequests has the reference's request create a database while the manager that was asked dies, and the other cluster delete it.
func (w *world) byCRDBRequests(t *testing.T, eu, us *machine) {
	var task struct {
		ID, Status string
		GUID       string `json:"crdb_guid"`
		Errors     []any
	}
	ends := func(m *machine) {
		t.Helper()
		w.until("the task ends", func() error {
			if err := w.api.ask(w.ctx, m.address, http.MethodGet, "/v1/crdb_tasks/"+task.ID, nil, &task); err != nil || task.Status != "finished" && task.Status != "failed" {
				return errors.Join(err, fmt.Errorf("it is %+v", task))
			}
			return nil
		})
		if task.Status != "finished" {
			t.Fatalf("%+v", task)
		}
	}
	w.must(w.api.ask(w.ctx, eu.address, http.MethodPost, "/v1/crdbs", json.RawMessage(fmt.Sprintf(referenceBody, eu.address, us.address, user, password)), &task))
	w.until("the first instance is there", func() error {
		return w.api.ask(w.ctx, eu.address, http.MethodGet, "/v1/crdbs/"+task.GUID, nil, nil)
	})
	w.must(eu.killManager())
	w.must(eu.start())
	ends(eu)
	one, other := w.clientOf(eu, "sample-crdb", ""), w.clientOf(us, "sample-crdb", "")
	w.must(errors.Join(one.Incr(w.ctx, "n").Err(), other.Incr(w.ctx, "n").Err()))
	w.counts(2, one, other)
	w.must(w.api.ask(w.ctx, us.address, http.MethodDelete, "/v1/crdbs/"+task.GUID, nil, &task))
	ends(us)
	for _, m := range []*machine{eu, us} {
		if d := w.instanceOn(m, "sample-crdb"); d != nil {
			t.Errorf("%s still has %+v", m.address, d)
		}
		for _, name := range []string{filepath.Join(m.dir, "state.json"), filepath.Join(m.dir, "audit.log"), m.dir + ".log"} {
			if text, err := os.ReadFile(name); err != nil || strings.Contains(string(text), password) || strings.Contains(string(text), "for-clients") {
				t.Errorf("%s has a password: %v", name, err)
			}
		}
	}
}
