package node

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/resp"
)

// onNode runs a command as a session of a node in plain mode does, whether that one is alone or one of several.
func onNode(n *Node, args ...string) (string, error) {
	var op fsm.Op
	for _, a := range args {
		op.Args = append(op.Args, []byte(a))
	}
	for _, c := range fsm.Commands() {
		if strings.EqualFold(c.Name, args[0]) {
			op.Cmd = c
		}
	}
	u := &fsm.Unit{Ops: []fsm.Op{op}, Reply: &resp.Writer{Proto: 2}}
	var err error
	if f := n.Forwarder.Group(); f != nil {
		err = f.Do(u)
	} else if g, redirect := n.Router.Route(0); g == nil {
		err = errors.New(redirect)
	} else {
		err = g.Do(u)
	}
	return strings.TrimSpace(string(u.Reply.Buf)), err
}

// startAlone starts nodes in plain mode that know nothing of each other.
func startAlone(t *testing.T, n int) *cluster { return startClusterWith(t, n, standalone) }

// standalone adjusts the options of a node for startAlone.
func standalone(_ int, o *Options) {
	self := o.Self
	o.Cluster, o.InitialNodes, o.Databases, o.Release = false, nil, 16, "test"
	o.Meet = func(o *Options) error { o.Self = self; return nil }
}

// invite has a node take in another one, which joins.
func invite(from, to *Node) error {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	port, cluster, err := from.Bootstrap.Admit(JoinRequest{ID: to.ID(), Level: to.HighestLevel()})
	if err != nil {
		return err
	}
	return to.Join.Accept(ctx, Invitation{PeerAddr: fmt.Sprintf("127.0.0.1:%d", port), Cluster: cluster})
}

// TestGrow: a node alone takes in another while it is written to, each of them can be made to lead, and the one that is left goes
// on alone. The one that comes back joins it.
func TestGrow(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		c := startAlone(t, 2)
		a, b := c.nodes[0], c.nodes[1]
		c.wait("both serve", func() bool { return !a.Startup.Loading() && !b.Startup.Loading() })
		if _, err := onNode(b, "set", "own", "1"); err != nil {
			t.Fatal(err)
		}
		if _, _, err := a.Bootstrap.Admit(JoinRequest{ID: a.ID(), Level: a.Level()}); err == nil {
			t.Error("a node takes in itself")
		}
		if _, _, err := a.Bootstrap.Admit(JoinRequest{ID: b.ID(), Level: a.Level() - 1}); err == nil || a.core.Clustered() {
			t.Errorf("a node of an earlier release is taken in: %v", err)
		}

		var stop atomic.Bool
		var wg sync.WaitGroup
		var written int
		wg.Go(func() {
			for ; !stop.Load(); written++ {
				if _, err := onNode(a, "incr", "n"); err != nil {
					t.Errorf("a client meets an error after %d writes: %v", written, err)
					return
				}
			}
		})
		old := b.ID()
		if err := invite(a, b); err != nil {
			t.Fatal(err)
		}
		c.wait("the other has the data", func() bool {
			g := b.Groups()[core.PlainGroup]
			return g != nil && g.Startup.Complete() && a.Placement.Redundancy().Complete
		})
		stop.Store(true)
		wg.Wait()
		if got, err := onNode(b, "get", "n"); err != nil || !strings.HasSuffix(got, fmt.Sprintf("\r\n%d", written)) {
			t.Errorf("the other one has %q, want %d: %v", got, written, err)
		}
		if got, err := onNode(b, "exists", "own"); err != nil || got != ":0" {
			t.Errorf("its own data is there: %q %v", got, err)
		}
		if b.ID() == old || !a.Map().Nodes[b.ID()].Replica || a.Placement.Voters() != 1 {
			t.Errorf("it is node %s as before, %+v, and %d vote", old, a.Map().Nodes[b.ID()], a.Placement.Voters())
		}
		if err := invite(a, b); !errors.Is(err, ErrMember) {
			t.Errorf("it joins twice: %v", err)
		}

		ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
		defer cancel()
		if err := b.Replication.GoAlone(ctx); !errors.Is(err, ErrPrimaryThere) {
			t.Errorf("it goes on alone beside its primary: %v", err)
		}
		for _, n := range []*Node{b, a, b} {
			if err := n.Replication.Lead(ctx); err != nil {
				t.Fatal(err)
			}
			if got, err := onNode(a, "incr", "n"); err != nil {
				t.Errorf("%q %v", got, err)
			}
			written++
		}
		if err := a.Replication.Lead(ctx); err != nil {
			t.Fatal(err)
		}
		c.wait("one votes", func() bool { return a.Placement.Voters() == 1 && core.VoterCount(a.Control()) == 1 })

		c.stop(0)
		if err := b.Replication.Lead(ctx); !errors.Is(err, ErrNoPrimary) {
			t.Errorf("it leads without its primary: %v", err)
		}
		if err := b.Replication.GoAlone(ctx); err != nil {
			t.Fatal(err)
		}
		if got, err := onNode(b, "incr", "n"); err != nil || got != fmt.Sprintf(":%d", written+1) {
			t.Errorf("alone it has %q, want %d: %v", got, written+1, err)
		}
		c.start(0)
		a = c.nodes[0]
		c.wait("the old primary serves, too", func() bool {
			got, err := onNode(a, "get", "n")
			return err == nil && strings.HasSuffix(got, fmt.Sprint("\n", written))
		})
		c.wait("it joins the new one", func() bool { err := invite(b, a); return err == nil || errors.Is(err, ErrMember) })
		c.wait("it has the new one's data", func() bool {
			got, err := onNode(a, "get", "n")
			return err == nil && strings.HasSuffix(got, fmt.Sprint("\n", written+1))
		})
		for i := range c.nodes {
			c.stop(i)
			c.start(i)
		}
		c.wait("both are one after a restart", func() bool {
			return c.nodes[0].Placement.Redundancy().Complete && c.nodes[1].Placement.Redundancy().Complete
		})
	})
}
