package trust

import (
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/manager/state"
)

// TestReplace follows an authority to its end: another one takes over by itself, and all that time machines and clients that were told in time trust
// each other's certificates.
func TestReplace(t *testing.T) {
	c := &state.Cluster{ID: "one", Name: "cluster.local", Authority: authority(t, "one")}
	m := &state.Machine{Name: "re1", Address: "10.0.0.1"}
	first := c.Authority.Certificate
	step := func(at time.Time, trusted, shown bool, want Step) {
		t.Helper()
		if got := Next(c, trusted, shown, at); got != want {
			t.Fatalf("at %s: %d, want %d", at.Format(time.DateOnly), got, want)
		}
	}
	step(now.AddDate(10, 0, 0), true, true, Stay)
	at := now.AddDate(17, 1, 0)
	step(at, true, true, Introduce)
	next, err := NewAuthority("one", at)
	if err != nil {
		t.Fatal(err)
	}
	c.NextAuthority = &next
	if text := Trusted(c); strings.Count(text, "BEGIN CERTIFICATE") != 2 {
		t.Errorf("trusted are %s", text)
	}
	step(at, true, true, Stay) // clients have a year to get the new ca.pem
	c.NextSigns = true
	step(at, false, true, Stay) // a machine is away
	step(at, true, true, Sign)
	c.NextSigns = false
	at = now.AddDate(18, 1, 0)
	step(at, false, true, Stay)
	step(at, true, true, Sign)
	step(now.AddDate(19, 8, 0), false, false, Sign) // it can't wait any more
	old, _, err := Machine(c.Authority, c, m, at)
	if err != nil {
		t.Fatal(err)
	}
	c.FormerAuthority, c.Authority, c.NextAuthority = first, next, nil
	if !Due(old, c.Authority, m, at) {
		t.Error("a machine keeps its certificate of the old authority")
	}
	step(at, true, false, Stay)
	step(at, true, true, Forget)
	step(now.AddDate(21, 0, 0), true, false, Forget)
	c.FormerAuthority = ""
	step(at, true, true, Stay)
	if Trusted(c) != next.Certificate {
		t.Error("the old authority is still trusted")
	}
}

// TestExtend checks that all machines derive the same CA from an expired one, and that the regular
// replacement follows without excluding a machine that is still switched off.
func TestExtend(t *testing.T) {
	c := state.Cluster{ID: "one", Name: "cluster.local", Authority: authority(t, "one")}
	if same, err := AsOf(c, now.AddDate(19, 0, 0)); err != nil || same.Authority != c.Authority {
		t.Fatalf("a valid CA was changed: %v", err)
	}
	at := now.AddDate(25, 6, 0)
	if step := Next(&c, false, false, at); step != Extend {
		t.Errorf("step with an expired CA: %d", step)
	}
	first, err := AsOf(c, at)
	if err != nil {
		t.Fatal(err)
	}
	if second, err := AsOf(c, at.Add(time.Hour)); err != nil || second.Authority != first.Authority {
		t.Errorf("two machines derive different CAs: %v", err)
	}
	if step := Next(&first, false, false, at); step != Introduce {
		t.Errorf("step after the extension: %d", step)
	}
	next := authority(t, "one")
	first.NextAuthority = &next
	if step := Next(&first, false, false, at); step != Stay {
		t.Errorf("step while a machine is off: %d", step)
	}
}
