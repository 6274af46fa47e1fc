package databases

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"filippo.io/age"

	"github.com/quorate/quorate/test/harness"
)

// desk is an operator's shell on one machine of a world.
type desk struct {
	*world
	dir     string
	machine int
	env     map[string]string
	steps   map[string][]string // the shell blocks of the page that have not run, by heading
}

var shellBlock = regexp.MustCompile("(?s)```sh\n(.*?)```")

// newDesk reads docs/disaster-recovery.md, and puts the programs that it uses on the PATH.
func newDesk(w *world) *desk {
	d := &desk{world: w, dir: w.t.TempDir(), steps: map[string][]string{}}
	page, err := os.ReadFile("../../docs/disaster-recovery.md")
	w.must(err)
	for section := range strings.SplitSeq(string(page), "\n### ") {
		heading, _, _ := strings.Cut(section, "\n")
		for _, block := range shellBlock.FindAllStringSubmatch(section, -1) {
			d.steps[heading] = append(d.steps[heading], block[1])
		}
	}
	//lint:ignore SA1019 Most users have keys of this type.
	key, err := age.GenerateX25519Identity()
	w.must(err)
	keygen := fmt.Sprintf("#!/bin/sh\nif [ $1 = -o ]; then echo %s >$2; else echo %s; fi\n", key, key.Recipient())
	w.must(os.WriteFile(filepath.Join(d.dir, "age-keygen"), []byte(keygen), 0o700))
	w.must(os.Symlink(w.machines[0].program, filepath.Join(d.dir, "quorate")))
	d.env = map[string]string{"PATH": d.dir + ":" + os.Getenv("PATH"), "LOCATION": filepath.Join(d.dir, "vault"), "PORT": "12000"}
	w.must(os.Mkdir(d.env["LOCATION"], 0o700))
	return d
}

func (d *desk) command(script string) *exec.Cmd {
	program, args := d.network.Command(d.machine, "bash", []string{"-euc", script})
	c := exec.Command(program, args...)
	c.Dir, c.Stdin, c.Env = d.dir, strings.NewReader(password+"\n"), append(os.Environ(), "QUORATE_MANAGER_DIR="+d.machines[d.machine].dir)
	for name, value := range d.env {
		c.Env = append(c.Env, name+"="+value)
	}
	return c
}

// run runs a script that must succeed, and returns its output.
func (d *desk) run(script string) string {
	d.t.Helper()
	out, err := d.command(script).CombinedOutput()
	if err != nil {
		d.t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return string(out)
}

// await repeats a script until its output matches a pattern, and returns the match.
func (d *desk) await(script, pattern string) (match string) {
	d.t.Helper()
	d.until(script, func() error {
		out, err := d.command(script).CombinedOutput()
		if match = regexp.MustCompile(pattern).FindString(string(out)); match == "" {
			return fmt.Errorf("no %s in %q (%v)", pattern, out, err)
		}
		return nil
	})
	return match
}

// expect runs a script once, whatever its exit status, and looks for a pattern in its output.
func (d *desk) expect(script, pattern string) {
	d.t.Helper()
	if out, err := d.command(script).CombinedOutput(); !regexp.MustCompile(pattern).Match(out) {
		d.t.Fatalf("%s: no %s in %q (%v)", script, pattern, out, err)
	}
}

// next removes the next shell block below a heading and returns it.
func (d *desk) next(heading string) string {
	d.t.Helper()
	left := d.steps[heading]
	if len(left) == 0 {
		d.t.Fatalf("the page has no more commands below %q", heading)
	}
	if d.steps[heading] = left[1:]; len(left) == 1 {
		delete(d.steps, heading)
	}
	return left[0]
}

// follow runs the remaining shell blocks below a heading.
func (d *desk) follow(heading string) {
	d.t.Helper()
	for d.run(d.next(heading)); d.steps[heading] != nil; {
		d.run(d.next(heading))
	}
}

// cli is the start of a command to the server at $PORT.
const cli = `quorate cli -p $PORT `

// managed is cli for a database of the manager, which has a password.
const managed = `REDISCLI_AUTH=` + password + ` quorate cli -h $HOST -p $PORT `

// markTime sets TIME to a moment after the last write and before the next one.
func (d *desk) markTime(client string) {
	const resolution = 300 * time.Millisecond // restore points are 100 ms apart
	written := time.Now().UnixMilli()
	d.until("a restore point has the last write", func() error {
		_, rest, _ := strings.Cut(d.run(client+"INFO persistence"), "quorate_archive_restorable_until:")
		var newest int64
		if _, err := fmt.Sscan(rest, &newest); err != nil || newest <= written {
			return fmt.Errorf("the newest is at %d, want one after %d (%v)", newest, written, err)
		}
		return nil
	})
	d.env["TIME"] = time.Now().UTC().Format("2006-01-02 15:04:05.000 UTC")
	time.Sleep(resolution)
}

// serve starts an empty server without a manager, and returns a function that stops it cleanly.
func (d *desk) serve(name string) (stop func()) {
	d.env["PORT"] = "7001"
	c := d.command(fmt.Sprintf(`mkdir %[1]s; printf 'port 7001\ndir %%s\nquorate-archive %%s\n' "$PWD/%[1]s" "$LOCATION/%[1]s-log" >%[1]s.conf; exec quorate %[1]s.conf`, name))
	d.must(c.Start())
	d.t.Cleanup(func() { _ = c.Process.Kill() }) // it may have ended
	d.await(cli+"INFO persistence", "quorate_archive_last_write_status:ok")
	return func() {
		d.run(cli + "SHUTDOWN")
		d.must(c.Wait())
	}
}

// allRan fails if a procedure whose heading has a text was not followed to its end.
func (d *desk) allRan(skipped string) {
	for _, heading := range slices.Sorted(maps.Keys(d.steps)) {
		if !strings.Contains(heading, skipped) {
			d.t.Errorf("commands below %q did not run: %q", heading, d.steps[heading])
		}
	}
}

func deskWith(t *testing.T, machines int) *desk {
	binary, err := harness.Binary()
	if err != nil {
		t.Fatal(err)
	}
	d := newDesk(switchOn(t, machines, binary))
	d.env["HOST"] = d.machines[0].address
	return d
}

const (
	createOrders = `quorate manager database create orders --memory 100mb --port 12000 --client-password --backup-to "$LOCATION" --backup-continuous`
	showBackups  = "quorate manager database backups orders"
	archiveOK    = `(?s)The last successful backup.*it can be restored up to`
)

// TestDisastersWithManager follows the manager's procedures in docs/disaster-recovery.md.
func TestDisastersWithManager(t *testing.T) {
	d := deskWith(t, 2)
	d.enter(0)
	d.run(createOrders)
	d.await(showBackups, archiveOK)
	d.run(managed + "SET order paid")
	d.markTime(managed)
	d.run(managed + "FLUSHALL")

	heading := "FLUSHALL, with the manager"
	d.env["ARCHIVE"] = d.await(d.next(heading), `orders-1-\w+-log`)
	d.env["ARCHIVE_URL"] = filepath.Join(d.env["LOCATION"], d.env["ARCHIVE"])
	d.await(d.next(heading), "FLUSHALL")
	d.expect(`quorate manager database restore orders --at "" --replace --yes`, "--at is empty")
	d.follow(heading)
	d.expect(managed+"GET order", "paid")

	d.run(managed + "SET last write; quorate manager database delete orders --yes --no-backup")
	d.expect(`quorate manager database restore orders --at "$TIME"`, "backups --from LOCATION")
	d.follow("Deleted database, with the manager")
	d.expect(managed+"MGET order last", `paid\s+write`)

	d.await(showBackups, archiveOK)
	d.must(d.machines[0].off())
	d.machine, d.env["HOST"], heading = 1, d.machines[1].address, "Lost cluster, with the manager"
	d.run(d.next(heading))
	d.env["BACKUP"] = d.await(d.next(heading), `orders-3-\w+-\d{8}T\d{6}Z`)
	d.run(d.next(heading))
	d.run(d.next(heading))
	d.expect(managed+"GET last", "write")
	d.follow(heading)
	d.expect(managed+"DBSIZE", `^1\s`) // as of TIME

	d.await(showBackups, archiveOK)
	heading = "Lost key, with the manager"
	d.run(d.next(heading))
	d.run(d.next(heading))
	d.env["BACKUP"] = strings.Fields(d.await(d.next(heading), `orders-\S+ .*good,encrypted`))[0]
	d.follow(heading)
	d.expect(`quorate manager database restore orders --at "$TIME"`, `quorate restore --identity FILE --from \S+-log --at \d{4}-`)
	d.await(showBackups, archiveOK)
	d.expect("quorate manager database test-restore orders", "Checked only the files of backup .* because it is encrypted.* Checked only the files of log archive")
	d.allRan("without a manager")
}

// TestDisastersWithoutManager follows the procedures for a server without a manager.
func TestDisastersWithoutManager(t *testing.T) {
	d := deskWith(t, 1)
	stop := d.serve("first")
	d.env["ARCHIVE_URL"] = filepath.Join(d.env["LOCATION"], "first-log")
	d.run(cli + `SET order paid; quorate backup -p $PORT --to "$LOCATION" --series orders`)
	d.markTime(cli)
	d.run(cli + "FLUSHALL")
	heading := "FLUSHALL, without a manager"
	d.await(d.next(heading), "FLUSHALL")
	d.follow(heading)
	d.expect(cli+"GET order", "paid")

	d.run(cli + "SET last write")
	stop()
	stop = d.serve("second")
	d.follow("Deleted database, without a manager")
	d.expect(cli+"MGET order last", `paid\s+write`)

	stop()
	stop = d.serve("third")
	heading = "Lost cluster, without a manager"
	d.env["BACKUP"] = d.await(d.next(heading), `orders-\d{8}T\d{6}Z`)
	d.follow(heading)
	d.expect(cli+"MGET order last", `paid\s+write`)

	d.follow("Lost key, without a manager")
	stop()
	d.allRan("with the manager")
}

// TestRestoreTest: the manager restores a backup and an archive, checks only the files when all
// memory is promised, and reports damage. The archive survives a restart of the only server.
func TestRestoreTest(t *testing.T) {
	const test = "quorate manager database test-restore orders"
	d := deskWith(t, 1)
	d.enter(0)
	d.run(createOrders)
	d.await(showBackups, archiveOK)
	d.must(d.machines[0].off())
	d.must(d.machines[0].start())
	d.await(managed+"SET order paid", "OK")
	d.await(showBackups, archiveOK)
	d.run("quorate manager database backup orders")
	d.expect(test, `Restored backup .*\(keys: 1\)\. Restored log archive .* as of`)
	d.expect(`cat "$QUORATE_MANAGER_DIR"/jobs/*/log | grep -c WARN`, `^0`)
	d.expect(showBackups, "The last successful restore test was at")
	d.expect(`ls "$QUORATE_MANAGER_DIR"/jobs/*/tmp`, "No such file")

	d.run("quorate manager database create large --memory 760mb")
	d.expect(test, "Checked only the files of backup .* spare memory")

	d.run(`for f in "$LOCATION"/orders-*Z/*.rdb; do printf x | dd of="$f" bs=1 seek=12 conv=notrunc; done`)
	if out, err := d.command(test).CombinedOutput(); err == nil {
		t.Fatalf("a damaged backup passes: %s", out)
	}
	d.expect(showBackups, "(?s)The last restore test failed at.*The last successful restore test")
	d.await(showBackups, `(?s)Z +[^\n]* good .*Z +[^\n]* damaged`) // it is replaced at once
	d.expect(test, "Checked only the files of backup")
}

// TestDeletionKeepsLastWrites: the archive of a replicated, sharded database has every write that
// was acknowledged before its deletion.
func TestDeletionKeepsLastWrites(t *testing.T) {
	d := deskWith(t, 3)
	for i := range 3 {
		d.enter(i)
	}
	d.run(createOrders + " --replication --shards 3")
	d.await(showBackups, archiveOK)
	d.run(`for i in $(seq 20); do echo SET key$i $i; done | ` + managed + "; quorate manager database delete orders --yes --no-backup")
	stop := d.serve("scratch")
	d.expect(`quorate restore --from "$LOCATION"/orders-*-log -p $PORT`, "restored 20 of 20 keys")
	stop()
}
