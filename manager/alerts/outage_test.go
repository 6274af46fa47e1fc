package alerts

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/manager/cluster/clustertest"
	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/manager/health"
	"github.com/quorate/quorate/manager/state"
)

// survivor is machine 1 of three. It also runs the leader's tasks while there is a majority.
type survivor struct {
	*clustertest.Cluster
	t       *testing.T
	file    string
	mail    office
	outage  *Outage
	watcher *Watcher
	teller  *Teller
	down    []int
	log     string // the manager's own log
	planned bool
	lost    bool // the system database is unreachable
}

// withSurvivor runs a test on a fake clock.
func withSurvivor(t *testing.T, test func(*testing.T, *survivor)) {
	synctest.Test(t, func(t *testing.T) {
		v := &survivor{Cluster: reached(t), t: t, file: filepath.Join(t.TempDir(), "outage.json")}
		v.restart()
		test(t, v)
	})
}

// restart discards everything that the manager has in memory.
func (v *survivor) restart() {
	v.outage = NewOutage(v, nil, v.file, func(text string, why error) { v.log += fmt.Sprintln(text, why) })
	v.outage.inspect = func(_ context.Context, s *state.State) *health.Cluster { return v.health(s) }
	v.outage.tellers = []*Teller{{Cluster: v.outage.journal, channel: v.mail.way()}}
	v.watcher, v.teller = &Watcher{Cluster: v}, &Teller{Cluster: v, channel: v.mail.way()}
}

func (v *survivor) health(s *state.State) *health.Cluster {
	c := &health.Cluster{Now: time.Now(), Settings: Of(s), Databases: []health.Database{{ID: 1, Name: "db-1", Unserved: len(v.down) > 1}}}
	for _, id := range s.MachineIDs() {
		m := health.Machine{ID: id}
		if slices.Contains(v.down, id) {
			m.Away, m.Planned = time.Minute, v.planned
		}
		c.Machines = append(c.Machines, m)
	}
	return c
}

// set chooses which machines are down, and whether that stops the system database.
func (v *survivor) set(lost bool, down ...int) {
	v.lost, v.down = lost, down
	v.Database.Fail(nil)
	if lost {
		v.Database.Fail(errors.New("CLUSTERDOWN"))
	}
}

func (v *survivor) run(d time.Duration) {
	v.t.Helper()
	ctx := v.t.Context()
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(probeEvery) {
		err := v.outage.step(ctx)
		if !v.lost {
			err = errors.Join(err, v.watcher.Note(ctx, v.health(v.State())), v.teller.step(ctx, nil, 0))
		}
		if err != nil {
			v.t.Fatal(err)
		}
	}
}

// wantMails checks the start of each subject that user 1 has received since the last call.
func (v *survivor) wantMails(when string, want ...string) {
	v.t.Helper()
	got := slices.DeleteFunc(v.mail.got, func(one string) bool { return !strings.HasPrefix(one, "1 ") })
	if !slices.EqualFunc(got, want, func(subject, start string) bool { return strings.HasPrefix(subject, "1 [cluster.local] "+start) }) {
		v.t.Errorf("%s: mails %q, want %q", when, got, want)
	}
	v.mail.got = nil
}

// wantActive checks the alerts that the API lists.
func (v *survivor) wantActive(when, want string) {
	v.t.Helper()
	var names []string
	for _, l := range list(v.outage.View(v.State()))["alerts"].([]Line) {
		names = append(names, l.Name)
	}
	if got := strings.Join(names, " "); got != want {
		v.t.Errorf("%s: alerts %q, want %q", when, got, want)
	}
}

// wantLogged checks how many entries of a type the log has.
func (v *survivor) wantLogged(kind string, want int) {
	v.t.Helper()
	all := v.Happened(v.t)
	if got := len(slices.DeleteFunc(slices.Clone(all), func(one string) bool { return one != kind })); got != want {
		v.t.Errorf("the log has %d entries of %s, want %d: %v", got, kind, want, all)
	}
}

const majorityLost = "The cluster has had no majority"

// TestOutage checks the alert, the log and the recovery notice, with and without restarts.
func TestOutage(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		t.Run(fmt.Sprint("restarts=", restarts), func(t *testing.T) {
			withSurvivor(t, func(t *testing.T, v *survivor) {
				run := func(d time.Duration) {
					if restarts {
						v.restart()
					}
					v.run(d)
				}
				run(time.Minute)
				v.set(true, 2, 3)
				run(70 * time.Second)
				if !slices.Contains(v.mail.got, "2 [cluster.local] db-1 is unavailable.") {
					t.Errorf("the subscriber of db-1 got no mail: %q", v.mail.got)
				}
				v.wantMails("outage", majorityLost)
				run(10 * time.Minute)
				v.wantMails("continued outage")
				v.wantActive("outage", "cluster_quorum_lost bdb_not_served cluster_multiple_nodes_down node_failed node_failed")
				v.set(false, 3)
				run(5 * time.Minute)
				v.wantMails("recovery", "Resolved: "+majorityLost, "Resolved: db-1 is unavailable.")
				v.wantActive("one machine is still down", "node_failed")
				for _, kind := range []string{events.QuorumLost, events.DatabaseUnserved, events.SeveralDown} {
					v.wantLogged(kind, 2)
				}
				if _, err := os.Stat(v.file); err == nil {
					t.Error("the journal was not removed")
				}
			})
		})
	}
}

// TestOutageCrashLoop checks that a manager that keeps restarting still sends the alert, once.
func TestOutageCrashLoop(t *testing.T) {
	withSurvivor(t, func(_ *testing.T, v *survivor) {
		v.set(true, 2, 3)
		for range 20 {
			v.restart()
			v.run(10 * time.Second)
		}
		v.wantMails("crash loop", majorityLost)
	})
}

// TestOutageSilence checks that short interruptions and one planned restart raise no alert, and
// that stopping a majority on purpose does.
func TestOutageSilence(t *testing.T) {
	withSurvivor(t, func(_ *testing.T, v *survivor) {
		for range 5 {
			v.set(true, 2, 3)
			v.run(20 * time.Second)
			v.set(false)
			v.run(20 * time.Second)
		}
		v.planned = true
		v.set(true, 2)
		v.run(5 * time.Minute)
		v.wantMails("short and planned outages")
		v.set(true, 2, 3)
		v.run(time.Minute)
		v.wantMails("planned loss of the majority", majorityLost)
	})
}

// TestOutageUndelivered checks that the leader delivers what the survivor could not.
func TestOutageUndelivered(t *testing.T) {
	withSurvivor(t, func(t *testing.T, v *survivor) {
		v.mail.fail = errors.New("no route to host")
		v.set(true, 2, 3)
		v.run(5 * time.Minute)
		if got := undelivered(v.outage.View(v.State())); len(got) != 1 {
			t.Errorf("delivery problems: %q", got)
		}
		if strings.Count(v.log, majorityLost) != 1 || strings.Count(v.log, "no route to host") != 1 {
			t.Errorf("the manager must log the outage and the delivery problem once:\n%s", v.log)
		}
		v.mail.fail = nil
		v.set(false)
		v.run(5 * time.Minute)
		if got := strings.Join(v.mail.got, "\n"); strings.Count(got, "] "+majorityLost) != 1 || strings.Count(got, "Resolved: "+majorityLost) != 1 {
			t.Errorf("mails:\n%s", got)
		}
		v.wantActive("recovery", "")
	})
}

// TestOutageMergedOnce simulates a crash between the merge and the removal of the file.
func TestOutageMergedOnce(t *testing.T) {
	withSurvivor(t, func(t *testing.T, v *survivor) {
		v.set(true, 2, 3)
		v.run(2 * time.Minute)
		saved, err := os.ReadFile(v.file)
		if err != nil {
			t.Fatal(err)
		}
		v.set(false)
		v.run(probeEvery)
		if err := os.WriteFile(v.file, saved, 0o600); err != nil {
			t.Fatal(err)
		}
		v.restart()
		v.run(time.Minute)
		v.wantLogged(events.QuorumLost, 2)
	})
}

// TestOutageBadDisk checks that a damaged or unwritable journal does not stop the alert.
func TestOutageBadDisk(t *testing.T) {
	withSurvivor(t, func(t *testing.T, v *survivor) {
		if err := os.WriteFile(v.file, []byte("{damaged"), 0o600); err != nil {
			t.Fatal(err)
		}
		v.restart()
		v.outage.journal.file = filepath.Join(v.file, "not a directory")
		v.set(true, 2, 3)
		v.run(5 * time.Minute)
		v.wantMails("bad disk", majorityLost)
	})
}

// TestOutageLogsReturnedMachine checks the machine whose return restores the majority. No leader
// ever sees it down. The leader logs the machine that stays down.
func TestOutageLogsReturnedMachine(t *testing.T) {
	withSurvivor(t, func(_ *testing.T, v *survivor) {
		v.set(true, 2, 3)
		v.run(20 * time.Second)
		v.restart()
		v.set(false, 3)
		v.run(time.Minute)
		v.wantLogged(events.MachineFailed, 1)
		v.wantLogged(events.MachineReturned, 1)
	})
}

// TestRecovering checks which active alerts are marked while the machines return one by one.
func TestRecovering(t *testing.T) {
	withSurvivor(t, func(t *testing.T, v *survivor) {
		check := func(want string) {
			t.Helper()
			s := v.outage.View(v.State())
			lines := list(s)["alerts"].([]Line)
			markRecovering(lines, v.health(s), true)
			var got []string
			for _, l := range lines {
				if l.Recovering && l.Action == "" {
					got = append(got, l.Name)
				}
			}
			if strings.Join(got, " ") != want {
				t.Errorf("with %v down, %q are recovering, want %q", v.down, got, want)
			}
		}
		v.set(true, 2, 3)
		v.run(2 * time.Minute)
		check("")
		v.set(false, 3)
		v.run(10 * time.Second)
		check("bdb_not_served cluster_multiple_nodes_down node_failed")
		v.set(false)
		check("bdb_not_served cluster_multiple_nodes_down node_failed node_failed")
	})
}
