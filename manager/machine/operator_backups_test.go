package machine

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/manager/backups"
	"github.com/quorate/quorate/manager/backups/plan"
	"github.com/quorate/quorate/manager/cluster/clustertest"
	"github.com/quorate/quorate/manager/state"
)

// TestLookWithoutMachines checks that another machine lists the backups of a database whose
// machines are all lost, unless the location is a directory that only they may have.
func TestLookWithoutMachines(t *testing.T) {
	program := filepath.Join(t.TempDir(), "program")
	if err := os.WriteFile(program, []byte("#!/bin/sh\necho listed\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	m, err := Open(Options{Dir: t.TempDir(), Program: program, Log: hclog.NewNullLogger()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(m.Close)
	c := clustertest.New(t, 2)
	c.Set(t, func(s *state.State) {
		s.Databases[1] = &state.Database{ID: 1, Status: state.Active, Members: []*state.Member{{ID: 1, Machine: 2, Joined: true}}}
	})
	m.cluster.Store(c.Cluster)
	m.peers.seen[2] = contact{tried: true} // It has never responded.
	look := func(l *plan.Location) (string, error) {
		return m.Operator().Look(t.Context(), &backups.Question{Database: 1, Location: l})
	}
	if text, err := look(&plan.Location{Type: "url", URL: "s3://key:hush@backups/x"}); err != nil || text != "listed\n" {
		t.Errorf("%q, %v", text, err)
	}
	if text, err := look(&plan.Location{Type: "mount_point", Path: "x"}); err == nil || !strings.Contains(err.Error(), "no machine with a replica") {
		t.Errorf("%q, %v", text, err)
	}
}
