package users

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/state"
)

// TestRejectedUserIsRetried checks that a rejected rule is reported until its cause is gone.
func TestRejectedUserIsRetried(t *testing.T) {
	for _, remedy := range []string{"upgrade", "upgrade and new leader", "edit", "delete"} {
		t.Run(remedy, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { checkRetry(t, remedy) })
		})
	}
}

func checkRetry(t *testing.T, remedy string) {
	f := newFake(t)
	k, admin := &Keeper{Cluster: f, Log: hclog.NewNullLogger()}, Editor{Cluster: f, By: access.Owner(1)}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	step := func(command string, reported bool) {
		t.Helper()
		if f.told = nil; !k.Due(f.State(), 1) {
			t.Fatalf("%s is not due", command)
		}
		must(k.Step(t.Context(), f.State(), 1))
		problem := f.State().Databases[1].UsersProblem
		if !slices.Contains(f.told, command) || strings.Contains(problem, "+@later") != reported {
			t.Fatalf("sent %q and reported %q; want %s, reported: %t", f.told, problem, command, reported)
		}
		if k.Due(f.State(), 1) {
			t.Fatal("the task is still due, so a starting server would admit no clients")
		}
	}
	acl, _, err := admin.CreateACL(t.Context(), state.ACL{Name: "New", Rule: "+@later"})
	must(err)
	must(admin.CreateClient(t.Context(), 1, "app", acl.ID, "secret"))
	step("DELUSER app", true)
	revision := f.State().Revision
	time.Sleep(retryRejectedIn) // The clock is simulated.
	if step("DELUSER app", true); f.State().Revision != revision {
		t.Error("a retry with the same result changed the state")
	}
	want := "SETUSER app"
	switch remedy {
	case "upgrade":
		f.upgraded = true
		time.Sleep(retryRejectedIn)
	case "upgrade and new leader":
		f.upgraded, k = true, &Keeper{Cluster: f, Log: k.Log}
	case "edit":
		must(admin.SetClientACL(t.Context(), 1, "app", 1))
	case "delete":
		must(admin.DeleteClient(t.Context(), 1, "app"))
		want = "DELUSER app"
	}
	step(want, false)
	if time.Sleep(retryRejectedIn); k.Due(f.State(), 1) {
		t.Error("the retries continue")
	}
}

// TestUncertainChangeIsResent reverts a change that the database may or may not have applied.
func TestUncertainChangeIsResent(t *testing.T) {
	f := newFake(t)
	k, admin := &Keeper{Cluster: f, Log: hclog.NewNullLogger()}, Editor{Cluster: f, By: access.Owner(1)}
	if err := admin.CreateClient(t.Context(), 1, "app", 1, "secret"); err != nil {
		t.Fatal(err)
	}
	for i, acl := range []int{3, 1, 3} {
		f.down = i == 1
		if err := admin.SetClientACL(t.Context(), 1, "app", acl); err != nil || !k.Due(f.State(), 1) {
			t.Fatalf("change %d is not due: %v", i, err)
		}
		if err := k.Step(t.Context(), f.State(), 1); (err != nil) != f.down {
			t.Fatalf("change %d: %v", i, err)
		}
	}
}
