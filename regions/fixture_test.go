package regions

import (
	"crypto/tls"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/pieces"
	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/regions/roster"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/transport"
)

// These are the IDs of the tests' regions.
var eu, us = primaryLife, stamp.LifeOf(1, 1)

// membershipOf returns the membership of region id, in which eu is the primary region.
func membershipOf(id stamp.Life, patterns ...roster.KeyHome) *state {
	s := &state{standing: fsm.Standing{Epoch: 1, View: 1}}
	s.Roster = roster.Roster{
		Database: "db", Home: eu, Ready: true, Homes: patterns, Merges: len(patterns) > 0,
		Members: []roster.Member{{ID: eu, Life: eu, Name: "eu"}, {ID: us, Life: us, Name: "us"}},
	}
	s.ID, s.Life, s.Name = id, id, s.Member(id).Name
	return s
}

// fakeServer has two shards: shard 0 serves slot 0, and shard 1 all others. It replies OK to the
// commands of clients, and accepts every membership change.
type fakeServer struct {
	Server // nil: the other methods must not be called
	loadingShards

	answer func(shard int, q *pieces.Question, a *pieces.Answer) // Completes a shard's answer.
}

func (f *fakeServer) Groups() transport.Group   { return f }
func (f *fakeServer) First() *store.Group       { return nil }
func (f *fakeServer) Addresses() []string       { return nil }
func (f *fakeServer) Recovered() (string, bool) { return "", true }
func (f *fakeServer) Level() rules.Level        { return rules.Newest }

func (f *fakeServer) Do(u *fsm.Unit) error {
	for _, op := range u.Ops {
		switch op.Cmd {
		case fsm.Ask(0, nil).Cmd:
			q, err := pieces.ParseQuestion(op.Args[2])
			if err != nil {
				return err
			}
			shard, a := 1, &pieces.Answer{View: 1, Serves: pieces.AllSlots()}
			if a.Serves.Remove(0); q.Slots.Has(0) {
				shard, a.Serves = 0, pieces.Slots{1}
			}
			if f.answer != nil {
				f.answer(shard, q, a)
			}
			u.Reply.Bulk(a.Append(nil))
		case fsm.ReadRoster().Cmd:
			u.Reply.BulkString("") // The node keeps the membership that it knows.
		case nil: // fsm.SetRoster
			u.Reply.Int(1)
		default:
			u.Reply.Raw([]byte("+OK\r\n"))
		}
	}
	return nil
}

// newNode returns a node with membership s, whose background tasks do not run.
func newNode(t *testing.T, s *state, server Server) *Regions {
	t.Helper()
	t.Chdir(t.TempDir())
	r := New(Options{
		Server: server, Config: loadConfig(t, "--quorate-region-secret", testSecret),
		Logger: hclog.NewNullLogger(), TLS: func() *tls.Config { return nil },
	})
	t.Cleanup(r.Close)
	r.membership.known.Store(s)
	return r
}

func loadConfig(t *testing.T, args ...string) *config.Config {
	t.Helper()
	in, err := config.ParseArgs(args)
	if err != nil {
		t.Fatal(err)
	}
	cfg, err := config.Load(in, nil, config.Options{})
	if err != nil {
		t.Fatal(err)
	}
	return cfg
}

// connect lets a node with membership s send questions and tokens to another region's node.
func connect(t *testing.T, s *state, to *Regions) {
	id := to.membership.now().ID
	s.Member(id).Addrs = []string{listenAs(t, id, func(kind string, request []byte) ([]byte, error) {
		if kind == callAwait {
			return to.serveAwait(request)
		}
		return to.serveAsk(request)
	})}
}
