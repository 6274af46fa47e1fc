package regions

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/quorate/quorate/test/seeds"
	"github.com/quorate/quorate/test/wire"
)

var (
	faultsFor = flag.Duration("regions.time", 0, "how long TestFaults goes on; 0: it is skipped")
	howMany   = flag.Int("regions.n", 2, "regions of TestFaults, each with three nodes")
)

// Clients of all regions append to a few lists, and read their ends. The reply to RPUSH is a place, so that a history is linearizable if each acknowledged value
// stands at its place, and behind all that were acknowledged before it was sent. A copy may be late, and never shows what the home didn't have.

// push is an RPUSH.
type push struct {
	list, value  string
	sent, answer time.Time
	place        int  // from 1; 0: not known
	refused      bool // it wasn't executed
}

// sight is the last value that somebody has found in a list of that length.
type sight struct {
	list, last string
	length     int
	at         time.Time
}

// history is what the clients of a round have done.
type history struct {
	mu     sync.Mutex
	pushes []push
	sights []sight
}

const lists = 6

var notExecuted = regexp.MustCompile(`^-(TRYAGAIN|LOADING|READONLY|CLUSTERDOWN|EXECABORT|MASTERDOWN)`)

// work is one client, until ctx ends.
func (h *history) work(ctx context.Context, r *region, round, id int, draw *rand.Rand) {
	var c *wire.Conn
	for n := 0; ctx.Err() == nil; n++ {
		time.Sleep(time.Duration(draw.IntN(20)) * time.Millisecond)
		if c == nil {
			if c, _ = wire.Dial(ctx, r.Addr(draw.IntN(r.Len())), 20*time.Second); c == nil {
				continue
			}
		}
		list := func() string { return fmt.Sprint("list:", round, ":", draw.IntN(lists)) }
		ps, commands := []push{{list: list(), value: fmt.Sprint(id, "-", n), sent: time.Now()}}, [][]string{{"MULTI"}}
		switch draw.IntN(4) {
		case 0:
			ps, commands = nil, append(commands, []string{"LLEN", ps[0].list}, []string{"LINDEX", ps[0].list, "-1"})
		case 1: // which may be in two shards
			ps = append(ps, push{list: list(), value: ps[0].value + "b", sent: ps[0].sent})
		}
		for _, p := range ps {
			commands = append(commands, []string{"RPUSH", p.list, p.value})
		}
		reply, err := transact(c, commands)
		if h.note(ps, commands[1][1], reply, err); err != nil {
			c.Close()
			c = nil
		}
	}
	if c != nil {
		c.Close()
	}
}

// transact sends commands and EXEC, and returns the reply to that.
func transact(c *wire.Conn, commands [][]string) (last wire.Reply, err error) {
	for _, words := range append(commands, []string{"EXEC"}) {
		c.Send(words...)
	}
	err = c.Flush()
	for i := 0; i <= len(commands) && err == nil; i++ {
		if last, err = c.Receive(); last.IsError() {
			err = nil
		}
	}
	return last, err
}

func (h *history) note(ps []push, list string, reply wire.Reply, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if ps == nil && err == nil && len(reply.Elems) == 2 {
		if n, _ := reply.Elems[0].Int(); n > 0 {
			h.sights = append(h.sights, sight{list, text(reply.Elems[1]), int(n), time.Now()})
		}
	}
	for i, p := range ps {
		p.answer, p.refused = time.Now(), err == nil && notExecuted.MatchString(text(reply))
		if err == nil && len(reply.Elems) == len(ps) {
			place, _ := reply.Elems[i].Int()
			p.place = int(place)
		}
		h.pushes = append(h.pushes, p)
	}
}

// check compares the history with the lists in the end. What was answered from lost on may be missing.
func (h *history) check(t *testing.T, home *region, lost time.Time) (acknowledged int) {
	final, places := map[string][]string{}, map[string]int{}
	for _, p := range h.pushes {
		if _, read := final[p.list]; read {
			continue
		}
		until(t, "the lists", func() error {
			reply, err := home.ask("LRANGE " + p.list + " 0 -1")
			final[p.list] = reply.Strings()
			return err
		})
		for i, v := range final[p.list] {
			if places[v] != 0 {
				t.Errorf("%s is twice in %s", v, p.list)
			}
			places[v] = i + 1
		}
	}
	slices.SortFunc(h.pushes, func(a, b push) int {
		return cmp.Or(strings.Compare(a.list, b.list), cmp.Compare(places[a.value], places[b.value]))
	})
	var latest push // that was sent last of those in front
	for _, p := range h.pushes {
		switch at := places[p.value]; {
		case p.refused && at != 0:
			t.Errorf("%s was refused, and is in %s", p.value, p.list)
		case p.place != 0 && p.place != at && p.answer.Before(lost):
			t.Errorf("%s was acknowledged at place %d of %s at %s, and is at %d", p.value, p.place, p.list, p.answer.Format(time.StampMilli), at)
		case p.place != 0 && p.place == at && latest.list == p.list && p.answer.Before(latest.sent):
			t.Errorf("%s was acknowledged before %s was sent, and stands behind it in %s", p.value, latest.value, p.list)
		}
		if places[p.value] != 0 && (latest.list != p.list || p.sent.After(latest.sent)) {
			latest = p
		}
		acknowledged += min(p.place, 1)
	}
	for _, s := range h.sights {
		if places[s.last] != s.length && s.at.Before(lost) {
			t.Errorf("somebody has seen %s at place %d of %s, and it is at %d", s.last, s.length, s.list, places[s.last])
		}
	}
	return acknowledged
}

// world is regions under faults.
type world struct {
	t    *testing.T
	all  []*region
	home *region
	draw *rand.Rand
	did  map[string]int
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

// fault has something happen to a region for a while.
func (w *world) fault() {
	r := w.all[w.draw.IntN(len(w.all))]
	node, lasts := w.draw.IntN(r.Len()), time.Duration(500+w.draw.IntN(3000))*time.Millisecond
	kinds := map[string]func(){
		"kill": func() { w.must(r.Kill(node)); time.Sleep(lasts); w.must(r.Restart(node)) },
		"pause": func() {
			w.must(r.Node(node).Signal(syscall.SIGSTOP))
			time.Sleep(lasts)
			w.must(r.Node(node).Signal(syscall.SIGCONT))
		},
		"kill-all": func() {
			for i := range r.Len() {
				w.must(r.Kill(i))
			}
			for i := range r.Len() {
				w.must(r.Restart(i))
			}
		},
		"cut":    func() { part(true, w.all...); time.Sleep(3 * lasts); part(false, w.all...) },
		"deaf":   func() { part(true, r); time.Sleep(lasts); part(false, r) },
		"slow":   func() { r.gate.delay.Store(int64(60 * time.Millisecond)); time.Sleep(lasts); r.gate.delay.Store(0) },
		"reset":  func() { r.gate.drop(); time.Sleep(lasts / 4); r.gate.drop() },
		"shards": func() { _, _ = r.ask(fmt.Sprint("CLUSTER MIGRATION SHARDS ", 1+w.draw.IntN(4))) }, // others may be moving still
		"home":   func() { _, _ = w.all[0].ask("REGIONS HOME * " + r.name) },                         // not all may be reached yet
	}
	names := []string{"kill", "pause", "kill-all", "cut", "deaf", "slow", "reset", "shards", "shards", "home", "home"}
	name := names[w.draw.IntN(len(names))]
	w.t.Logf("%s %s at %s", time.Now().Format(time.StampMilli), name, r.name)
	kinds[name]()
	w.did[name]++
	time.Sleep(time.Duration(w.draw.IntN(1500)) * time.Millisecond)
}

// settle waits until all regions agree on a home that writes, and have all.
func (w *world) settle() {
	until(w.t, "a home", func() error {
		all, err := w.all[0].status()
		i := slices.IndexFunc(w.all, func(r *region) bool { return all[r.name+".role"] == "home" })
		if err != nil || i < 0 {
			return fmt.Errorf("%v, %v", all["regions"], err)
		}
		w.home = w.all[i]
		return nil
	})
	for _, r := range w.all {
		r.shows(w.home.name+".role=home", w.home.name+".reached=1", r.name+".slots=16384")
	}
}

var announced = regexp.MustCompile(`acknowledged before (\S+)\.`)

// promote has the home stand still, and another region take over. It returns the time from which on writes may be lost.
func (w *world) promote() time.Time {
	w.settle()
	former := w.home
	heir := w.all[(slices.Index(w.all, former)+1)%len(w.all)]
	signal := func(s syscall.Signal) {
		for i := range former.Len() {
			w.must(former.Node(i).Signal(s))
		}
	}
	part(true, former)
	time.Sleep(time.Second) // in which its own clients write
	signal(syscall.SIGSTOP)
	reply, err := heir.ask("REGIONS PROMOTE")
	signal(syscall.SIGCONT)
	part(false, former)
	w.t.Logf("%s %s", time.Now().Format(time.StampMilli), text(reply))
	said := announced.FindStringSubmatch(text(reply))
	if err != nil || said == nil {
		w.t.Fatalf("%s: %v", text(reply), err)
	}
	lost, err := time.Parse(time.RFC3339, said[1])
	w.must(err)
	w.home = heir
	for _, r := range w.all { // a slow one may have been given up, too
		if all, _ := heir.status(); all[r.name+".role"] == "" {
			r.shows("role=given-up")
			r.await("REGIONS JOIN "+r.name+" "+heir.gate.addr(), "OK")
		}
	}
	w.did["promote"]++
	return lost
}

// TestFaults has rounds of faults under load. Each second one ends with the loss of the home.
func TestFaults(t *testing.T) {
	if *faultsFor == 0 {
		t.Skip("without -regions.time")
	}
	w := &world{t: t, draw: rand.New(rand.NewPCG(seeds.New(t), 1)), did: map[string]int{}}
	for i := range *howMany {
		r := start(t, fmt.Sprint("r", i), 3, "--cluster-node-timeout", "2000")
		if w.all = append(w.all, r); i == 0 {
			r.await("REGIONS CREATE r0", "OK")
		} else {
			r.await("REGIONS JOIN "+r.name+" "+w.all[0].gate.addr(), "OK")
		}
	}
	w.settle()
	acknowledged, round := 0, 0
	for end := time.Now().Add(*faultsFor); time.Now().Before(end) && !t.Failed(); round++ {
		h, lost := &history{}, time.Now().Add(time.Hour)
		ctx, stop := context.WithCancel(context.Background())
		defer stop()
		var wg sync.WaitGroup
		for id := range 3 * len(w.all) {
			draw := rand.New(rand.NewPCG(w.draw.Uint64(), 2))
			wg.Go(func() { h.work(ctx, w.all[id%len(w.all)], round, id, draw) }) // Ends with ctx; waited for below.
		}
		for range 6 {
			w.fault()
		}
		if round%2 == 1 {
			lost = w.promote()
		}
		stop()
		wg.Wait()
		w.settle()
		equal(w.all...)
		acknowledged += h.check(t, w.home, lost)
	}
	if t.Logf("%d rounds, %d acknowledged writes, faults: %v", round, acknowledged, w.did); acknowledged < 50*round {
		t.Error("that is too little to prove anything")
	}
}
