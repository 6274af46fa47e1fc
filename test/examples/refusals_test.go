package examples

import (
	"os"
	"regexp"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/quorate/quorate/test/poll"
)

// checkRefusals checks that the programs retry while the server refuses writes, and then continue.
func checkRefusals(t *testing.T, db *redis.Client, lockers []program) {
	for _, c := range []struct{ directive, value, message string }{
		{"min-replicas-to-write", "5", "NOREPLICAS"},
		{"maxmemory", "1", "maxmemory"}, // redis-py removes the code OOM.
	} {
		set := func(value string) {
			poll.NoError(t, timeout, c.directive+" is set", func() error {
				return db.ConfigSet(t.Context(), c.directive, value).Err()
			})
		}
		set(c.value)
		retried := regexp.MustCompile("retrying: .*" + c.message)
		for _, p := range lockers {
			poll.True(t, timeout, p.Name()+" retries after "+c.message, func() bool {
				must(t, p.Crashed())
				return retried.MatchString(p.LogTail(15))
			})
		}
		set("0")
		for _, p := range lockers {
			p.expect("invoice", 1)()
		}
	}
}

// TestExamplesListRetryableErrors keeps the examples' lists in step with the manual's table.
func TestExamplesListRetryableErrors(t *testing.T) {
	manual, err := os.ReadFile("../../docs/clients.md")
	must(t, err)
	rows := regexp.MustCompile("(?m)^\\| `-(\\w+)` .*\\| (Yes|Only)").FindAllSubmatch(manual, -1)
	if len(rows) == 0 {
		t.Error("the manual lists no error to retry")
	}
	for _, file := range []string{"go/connection.go", "python/connection.py", "node/connection.mjs"} {
		source, err := os.ReadFile("../../docs/examples/" + file)
		must(t, err)
		for _, row := range rows {
			if !regexp.MustCompile(`\b` + string(row[1]) + `[|)]`).Match(source) {
				t.Errorf("%s does not retry after %s", file, row[1])
			}
		}
	}
}
