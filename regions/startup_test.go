package regions

import (
	"errors"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/transport"
)

// minority is a server whose groups refuse everything. It counts the commands of clients that reach them.
type minority struct {
	Server
	loadingShards
	refusal error
	reached int
}

func (m *minority) Groups() transport.Group { return m }

func (m *minority) First() *store.Group { return nil }

func (m *minority) Do(u *fsm.Unit) error {
	if !u.Ops[0].Internal() {
		m.reached++
	}
	return m.refusal
}

// TestStartWithoutMajority: clients of a starting node that has the secret and no majority hear what they would without the secret. By these errors
// a replica knows that it is to answer reads from what it has.
func TestStartWithoutMajority(t *testing.T) {
	in, err := config.ParseArgs([]string{"--quorate-region-secret", "16-characters-or-more"})
	if err != nil {
		t.Fatal(err)
	}
	cfg, err := config.Load(in, nil, config.Options{})
	if err != nil {
		t.Fatal(err)
	}
	for _, refusal := range []error{store.ErrNotLeader, store.ErrNoQuorum} {
		server := &minority{refusal: refusal}
		r := New(Options{Server: server, Config: cfg, Logger: hclog.NewNullLogger()})
		err := r.Sessions().Do(&fsm.Unit{Ops: []fsm.Op{{Cmd: fsm.CommandOf("INCR"), Args: [][]byte{[]byte("INCR"), []byte("n")}}}, Reply: newReply()})
		if r.Close(); !errors.Is(err, refusal) || server.reached > 0 {
			t.Errorf("the groups say %q and the client hears %q; %d commands have reached them before the other regions were asked", refusal, err, server.reached)
		}
	}
}
