package fsm

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/rules"
)

// TestLeaderSaysDatabases: replicas with other numbers of databases do what the leader does, also after a snapshot, and lose no key.
func TestLeaderSaysDatabases(t *testing.T) {
	for _, c := range []struct{ leader, follower int }{{16, 1}, {1, 16}, {3, 9}} {
		p := newPair(t, Options{Databases: c.leader})
		p.follower = New(Options{Databases: c.follower})
		p.events = [2][]string{}
		p.leader.Events = nil
		p.level = rules.DatabaseCount
		outside := "-" + call.ErrDBIndex + "\r\n"
		for _, step := range []struct {
			line string
			from int // the fewest databases with which it works
			want string
		}{
			{"SET k v", 1, "+OK\r\n"}, {"MOVE k 2", 3, ":1\r\n"}, {"SET k w EX 100", 1, "+OK\r\n"}, {"COPY k k DB 12", 13, ":1\r\n"},
			{"SWAPDB 1 2", 3, "+OK\r\n"}, {"COPY k l DB 1", 2, ":1\r\n"},
		} {
			args := arguments(step.line)
			op := Op{Cmd: findWrite(args), Args: args, Slot: -1}
			ops := append(p.leader.Databases.Say(), op)
			want := step.want
			if c.leader < step.from {
				want = outside
			}
			if got := string(p.apply(0, ops...)); !strings.HasSuffix(got, want) {
				t.Errorf("%s with %d databases: %q, not %q", step.line, c.leader, got, want)
			}
			if a, b := dumpKeys(p.leader), dumpKeys(p.follower); a != b {
				t.Fatalf("%s: %s and %s", step.line, a, b)
			}
		}
		if p.leader.Databases.Say() != nil || (p.follower.Databases.Say() == nil) != (c.leader == c.follower) {
			t.Error("the number isn't said, or again")
		}
		a, b := snapshot(t, p.leader), snapshot(t, p.follower)
		if !bytes.Equal(a, b) {
			t.Error("snapshots differ")
		}
		few, err := Restore(bytes.NewReader(a), Options{Databases: 1})
		if err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(snapshot(t, few), a) {
			t.Errorf("with one database something else is restored: %s", dumpKeys(few))
		}
		if hidden := few.Databases.Hidden(few.ks); hidden < 0 != (c.leader == 1) {
			t.Errorf("database %d is hidden", hidden)
		}
	}
}

// dumpKeys returns the keys of all databases that have some.
func dumpKeys(m *Machine) string {
	var b strings.Builder
	for i := range m.ks.Databases() {
		if m.ks.DB(i).Len() > 0 {
			fmt.Fprintf(&b, " %d:", i)
			for slot := range uint16(1 << 14) {
				d := m.ks.DB(i).Slot(slot)
				for j := range d.Len() {
					b.WriteString(d.At(j).Key() + "=" + string(d.At(j).Str(nil)) + " ")
				}
			}
		}
	}
	return b.String()
}

// TestEarlyEntriesGoByTheConfiguration: what earlier releases have logged keeps its effect, and clusters had one database.
func TestEarlyEntriesGoByTheConfiguration(t *testing.T) {
	for _, c := range []struct {
		o    Options
		want string
	}{
		{Options{Databases: 2}, "-" + call.ErrDBIndex + "\r\n"},
		{Options{Databases: 6}, ":1\r\n"},
		{Options{Databases: 6, Cluster: true}, "-" + "ERR MOVE is not allowed in cluster mode" + "\r\n"},
	} {
		p := newPair(t, c.o)
		if c.o.Cluster {
			all := &SlotSet{}
			all.Add(0, 16383)
			p.apply(0, Own(all, 1)...)
		}
		p.want("SET k v", "+OK\r\n")
		p.want("MOVE k 5", c.want)
		if got := bytes.Contains(snapshot(t, p.leader), []byte(auxDatabases)); got {
			t.Error("its snapshot has what earlier releases refuse")
		}
	}
}

// TestClusterHasDatabases: in a cluster whose leaders say that there are several, keys go from one to another.
func TestClusterHasDatabases(t *testing.T) {
	p := newPair(t, Options{Databases: 4, Cluster: true})
	p.level = rules.DatabaseCount
	all := &SlotSet{}
	all.Add(0, 16383)
	p.apply(0, append(p.leader.Databases.Say(), Own(all, 1)...)...)
	p.want("SET k v", "+OK\r\n")
	p.want("COPY k k DB 3", ":1\r\n")
	p.want("MOVE k 3", ":0\r\n")
	p.want("MOVE k 4", "-"+call.ErrDBIndex+"\r\n")
	p.want("MOVE k 1", ":1\r\n")
	p.want("SWAPDB 0 1", "-"+errSwapCluster+"\r\n")
	if got, want := dumpKeys(p.follower), " 1:k=v  3:k=v "; got != want {
		t.Errorf("%q, not %q", got, want)
	}
	p.compare()
}
