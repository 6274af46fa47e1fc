package server

import (
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/node"
)

// TestNewServerAwaitsProbe checks that a new server waits for its former peers whenever protected
// mode admits them.
func TestNewServerAwaitsProbe(t *testing.T) {
	log := hclog.NewNullLogger()
	n, err := node.Open(node.Options{Dir: t.TempDir(), Databases: 1, Fatal: func(err error) { panic(err) }, Logger: log})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	if opened, err := n.Opened(t.Context()); !opened || !n.Ready(t.Context()) {
		t.Fatal(err)
	}
	for options, want := range map[string]bool{"": false, "requirepass secret": true, "user default on >secret +@all": true} {
		cfg, err := config.Load(config.Invocation{Options: options}, nil, config.Options{})
		if err != nil {
			t.Fatal(err)
		}
		s := &server{cfg: cfg, start: cfg.Current(), log: log}
		if err := s.buildCommands(); err != nil {
			t.Fatal(err)
		}
		s.adm.Node = n
		if got := s.adm.Replication().Decides(); got != want {
			t.Errorf("with %q, the server waits: %v, want %v", options, got, want)
		}
	}
}
