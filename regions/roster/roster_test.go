package roster

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/test/seeds"
)

// world returns so many regions that know each other. The first is the home.
func world(t *testing.T, n int) []*Region {
	t.Helper()
	home, err := Found("db", "r0", nil)
	all := []*Region{&home}
	for i := 1; i < n && err == nil; i++ {
		all = append(all, admit(t, &home, fmt.Sprint("r", i)))
	}
	if err != nil {
		t.Fatal(err)
	}
	meetAll(t, all)
	return all
}

func admit(t *testing.T, home *Region, name string) *Region {
	t.Helper()
	id, err1 := home.Admit(name, nil)
	r, err2 := Joined(home.Roster, id, "home:1")
	if err := errors.Join(err1, err2, r.Check()); err != nil {
		t.Fatal(err)
	}
	return &r
}

func meet(t *testing.T, a, b *Region) {
	t.Helper()
	if err := errors.Join(b.Hear(&a.Roster, a.ID, a.Life), a.Hear(&b.Roster, b.ID, b.Life), a.Check(), b.Check()); err != nil {
		t.Fatal(err)
	}
}

func meetAll(t *testing.T, all []*Region) {
	t.Helper()
	for range 3 {
		for i, a := range all {
			for _, b := range all[i+1:] {
				meet(t, a, b)
			}
		}
	}
}

// TestBothPromoted: of two regions that have given each other up the one with the later home stays, whoever speaks first.
func TestBothPromoted(t *testing.T) {
	for first := range 2 {
		all := world(t, 2)
		eu, us := all[0], all[1]
		eu.GiveUp(us.ID)
		us.GiveUp(eu.ID)
		us.Ready = true
		if meet(t, all[first], all[1-first]); !eu.Out || eu.Writes() || !us.Writes() {
			t.Errorf("eu is %+v, and us %+v", eu, us)
		}
	}
}

// TestRostersAgree: after any orders, and meetings in any order, those that take part go by one view, and have one home.
func TestRostersAgree(t *testing.T) {
	r := rand.New(rand.NewPCG(seeds.New(t), 2))
	for range 2000 {
		all := world(t, 2+r.IntN(3))
		for range r.IntN(10) {
			a, b := all[r.IntN(len(all))], all[r.IntN(len(all))]
			switch order := r.IntN(4); {
			case a.Out || a == b:
			case order == 0 && a.Member(b.ID) != nil:
				a.MoveHome(b.ID)
			case order == 1:
				a.GiveUp(b.ID)
			default:
				meet(t, a, b)
			}
		}
		meetAll(t, all)
		homes, views := 0, map[uint64]bool{}
		for _, a := range all {
			if a.IsHome() {
				homes++
			}
			if !a.Out {
				views[a.View()] = true
			}
		}
		if homes > 1 || len(views) > 1 {
			t.Fatalf("there are %d homes and %d views", homes, len(views))
		}
	}
}

// TestJoinerIsLastHeir: also one that comes back under its old name, with a life that was never used.
func TestJoinerIsLastHeir(t *testing.T) {
	all := world(t, 3)
	home, before := all[0], all[1].ID
	if _, err := home.Admit("r1", nil); err == nil {
		t.Error("a second region of a name is admitted")
	}
	home.GiveUp(before)
	again := admit(t, home, "r1")
	if again.GiveUp(home.ID); again.Home != all[2].ID || again.ID == before {
		t.Errorf("the region has come back as %d, was %d, and the heir is %d", again.ID, before, again.Home)
	}
}

// TestRestoredHome: a home that has lost something gets another life, and its former self is over. One that hears that it writes, and didn't know, was restored.
func TestRestoredHome(t *testing.T) {
	all := world(t, 2)
	eu, us := all[0], all[1]
	backup, former := eu.Clone(), eu.Clone()
	if eu.Lost(); eu.Writes() || eu.Renew() != nil {
		t.Fatalf("%+v", eu)
	}
	eu.Ready = true
	meet(t, eu, us)
	if meet(t, &former, us); !former.Out || us.Home != eu.ID || !us.Ready || eu.Life == former.Life {
		t.Errorf("the former life is %+v, and the copy %+v", former, us)
	}
	later := backup.Clone()
	later.MoveHome(us.ID)
	later.MoveHome(later.ID)
	later.Ready = true
	if err := backup.Hear(&later.Roster, us.ID, us.Life); err != nil || backup.Writes() || !backup.Restored {
		t.Errorf("%+v, %v", backup, err)
	}
}

// TestRestoredWriter: where all write, another life isn't enough to take writes, and who is given up waits for nothing any more.
func TestRestoredWriter(t *testing.T) {
	all := world(t, 2)
	eu, us := all[0], all[1]
	eu.All, eu.Merges, us.All, us.Merges, us.Joining = true, true, true, true, false
	if us.Lost(); us.Takes() || us.Renew() != nil || us.Takes() || !us.Regains {
		t.Fatalf("%+v", us)
	}
	eu.GiveUp(us.ID)
	if meet(t, us, eu); !us.Out || us.Regains {
		t.Errorf("%+v", us)
	}
}

// TestForeignRosters: what no region says is refused.
func TestForeignRosters(t *testing.T) {
	for what, spoil := range map[string]func(*Roster){
		"no home": func(r *Roster) { r.Home = stamp.LifeOf(9, 9) }, "a name": func(r *Roster) { r.Members[0].Name = "a\r\nb" },
		"an address": func(r *Roster) { r.Members[0].Addrs = []string{"no port"} }, "a life": func(r *Roster) { r.Members[0].Life = 0 },
	} {
		r := world(t, 2)[0].Roster.Clone()
		if spoil(&r); r.Check() == nil {
			t.Errorf("%s is taken", what)
		}
	}
	other, _ := Found("other", "r0", nil)
	if err := world(t, 1)[0].Hear(&other.Roster, other.ID, other.Life); !errors.Is(err, ErrOtherDatabase) {
		t.Error(err)
	}
}

// TestHomeThatWasGivenUp: who has joined the loser of two promotions goes with it, and who is only a copy of the winner is given up when it has heard the loser.
func TestHomeThatWasGivenUp(t *testing.T) {
	winner, _ := Found("db", "eu", nil)
	id, _ := winner.Admit("us", nil)
	loser, _ := Joined(winner.Roster, id, "eu:1")
	before := winner.Clone()
	winner.GiveUp(id)
	winner.MoveHome(winner.ID)
	if winner.NoteGone(&before); len(winner.Unaware) != 1 {
		t.Fatalf("it remembers %v", winner.Unaware)
	}
	loser.GiveUp(winner.ID)
	loser.Ready = true
	id, _ = loser.Admit("asia", nil)
	late, _ := Joined(loser.Roster, id, "us:1")
	if err := loser.Hear(&winner.Roster, winner.ID, winner.Life); err != nil || !loser.Out {
		t.Fatalf("the loser goes on: %v", err)
	}
	if err := late.HearOut(&loser.Roster, loser.ID, loser.Life); err != nil || !late.Out || late.Home != winner.ID {
		t.Errorf("its copy has %+v: %v", late, err)
	}
	if err := winner.HearOut(&loser.Roster, loser.ID, loser.Life); err != nil || winner.Out || winner.Unaware != nil {
		t.Errorf("the winner has %+v: %v", winner, err)
	}
}
