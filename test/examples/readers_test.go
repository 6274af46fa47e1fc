package examples

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/quorate/quorate/test/poll"
)

// readers are the examples that read a capture.
type readers struct {
	t               *testing.T
	caches, mirrors []program
	files           []string // One for each mirror.
}

// startReaders starts the readers on data that is older than the capture.
func startReaders(t *testing.T, addr, sentinels string, commands map[string]commandLine) *readers {
	db, ctx := redis.NewClient(&redis.Options{Addr: addr}), t.Context()
	defer db.Close()
	must(t, db.MSet(ctx, "price:tea", 1, "price:\xfe", "\x00\xff", "price:gone", 1, "price:retyped", 1, "other", 1).Err())
	poll.NoError(t, timeout, "the capture is created", func() error {
		return db.Do(ctx, "CHANGES", "CREATE", "prices", "PREFIX", "price:", "VALUES", 8).Err()
	})
	canQuery := false
	t.Run("sqlite3", func(t *testing.T) {
		requireProgram(t, "sqlite3")
		canQuery = true
	})
	r := &readers{t: t}
	for name, command := range commands {
		r.caches = append(r.caches, start(t, name, sentinels, command("cache"), "price:tea"))
		if mirror := command("mirror"); mirror != nil && canQuery {
			file := filepath.Join(t.TempDir(), "prices.db")
			r.mirrors, r.files = append(r.mirrors, start(t, name, sentinels, mirror, file)), append(r.files, file)
		}
	}
	r.awaitCurrent(db, 1, "1")
	return r
}

// check runs after the failover. Neither that nor a reader's restart may cause a rebuild.
func (r *readers) check(db *redis.Client) {
	t, ctx := r.t, r.t.Context()
	_, err := db.TxPipelined(ctx, func(tx redis.Pipeliner) error {
		tx.MSet(ctx, "price:tea", 2, "price:\xff", "\xfe\x00", "price:empty", "", "price:large", "larger than VALUES")
		tx.Del(ctx, "price:gone", "price:retyped")
		tx.HSet(ctx, "price:retyped", "a", 1)
		for i := range 150 { // More than one XREAD returns.
			tx.Set(ctx, fmt.Sprint("price:", i), i, 0)
		}
		return nil
	})
	must(t, err)
	r.awaitCurrent(db, 1, "2")
	for _, p := range r.mirrors {
		p.await("applied", 1)
		if commits := p.printed("applied"); len(commits) != 1 {
			t.Errorf("%s committed one transaction at %v", p.Name(), commits)
		}
		must(t, p.Kill())
	}
	must(t, db.Set(ctx, "price:tea", 3, 0).Err())
	for _, p := range r.mirrors {
		must(t, p.Start())
	}
	r.awaitCurrent(db, 1, "3")
}

// checkReset flushes the data, which yields no entries for the deleted keys.
func (r *readers) checkReset(db *redis.Client) {
	must(r.t, db.FlushAll(r.t.Context()).Err())
	r.awaitCurrent(db, 2, "nothing")
	must(r.t, db.Set(r.t.Context(), "price:tea", 4, 0).Err())
	r.awaitCurrent(db, 2, "4")
	for _, p := range r.caches {
		if got, want := p.printed("loaded"), []string{"1", "2", "3", "nothing", "4"}; !slices.Equal(got, want) {
			r.t.Errorf("%s loaded %v, want %v", p.Name(), got, want)
		}
	}
}

// awaitCurrent waits until the caches have loaded tea, and the files have the server's data and
// head after the given number of rebuilds.
func (r *readers) awaitCurrent(db *redis.Client, rebuilds int, tea string) {
	r.t.Helper()
	for _, p := range r.caches {
		poll.True(r.t, timeout, p.Name()+" loads "+tea, func() bool { return slices.Contains(p.printed("loaded"), tea) })
	}
	const query = "SELECT * FROM position; SELECT hex(key), hex(value) FROM prices " +
		"WHERE key BETWEEN 'price:' AND 'price;' AND typeof(value) = 'text' ORDER BY key"
	want := r.expectedRows(db)
	for i, p := range r.mirrors {
		p.await("rebuilt", rebuilds)
		poll.NoError(r.t, timeout, p.Name()+" has the server's data", func() error {
			got, err := exec.Command("sqlite3", "-readonly", r.files[i], query).CombinedOutput()
			if err != nil || string(got) != want {
				return fmt.Errorf("got %q (%v), want %q", got, err, want)
			}
			return nil
		})
		if got := len(p.printed("rebuilt")); got != rebuilds {
			r.t.Errorf("%s rebuilt its copy %d times, want %d", p.Name(), got, rebuilds)
		}
	}
}

func (r *readers) expectedRows(db *redis.Client) string {
	ctx := r.t.Context()
	head, err := db.Do(ctx, "CHANGES", "HEAD", "prices").Text()
	must(r.t, err)
	keys, err := db.Keys(ctx, "price:*").Result()
	must(r.t, err)
	slices.Sort(keys)
	var rows strings.Builder
	fmt.Fprintln(&rows, head)
	for _, key := range keys {
		if value, err := db.Get(ctx, key).Result(); !redis.HasErrorPrefix(err, "WRONGTYPE") {
			must(r.t, err)
			fmt.Fprintf(&rows, "%X|%X\n", key, value)
		}
	}
	return rows.String()
}
