package admin

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/transport"
)

// /health tells a load balancer whether clients of this node can be served at all. It ignores what
// another node could do no better, such as a full disk or one shard without a primary. /ready tells a
// rolling restart whether this node has also caught up.

// probeTimeout limits the requests of a check to other nodes.
const probeTimeout = 1500 * time.Millisecond

// probe serves one of these endpoints. They need no login, so concurrent requests share one check.
type probe struct {
	check func(context.Context) error

	mu      sync.Mutex
	current *probeRun // Nil while no check runs.
}

// probeRun is one run of a check.
type probeRun struct {
	done chan struct{}
	err  error
}

// start returns the check in progress, or starts one.
func (p *probe) start() *probeRun {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.current != nil {
		return p.current
	}
	run := &probeRun{done: make(chan struct{})}
	p.current = run
	go func() { // Beyond its timeout, it can only wait for a lock of the node.
		ctx, cancel := context.WithTimeout(context.Background(), probeTimeout)
		defer cancel()
		run.err = p.check(ctx)
		p.mu.Lock()
		defer p.mu.Unlock()
		p.current = nil
		close(run.done)
	}()
	return run
}

// serve answers a request. It includes the reason for a failure only for trusted clients.
func (p *probe) serve(w http.ResponseWriter, mayKnow bool) {
	err := errors.New("the node is too busy to complete the check")
	run := p.start()
	select {
	case <-run.done:
		err = run.err
	case <-time.After(probeTimeout + probeTimeout/3):
	}
	w.Header().Set("Content-Type", "text/plain")
	if err == nil {
		fmt.Fprintln(w, "ok")
		return
	}
	if w.WriteHeader(http.StatusServiceUnavailable); !mayKnow {
		err = errors.New("not available")
	}
	fmt.Fprintln(w, err)
}

var errLinkDown = errors.New("the link to the primary is down")

// checkHealth implements /health.
func checkHealth(ctx context.Context, a *Admin) error {
	n, c := a.Node, a.Config.Current()
	switch refusal := n.Replacement.Refusal(); {
	case n.Leadership.IsLeaving():
		return errors.New("the node is shutting down")
	case refusal != "":
		return errors.New(refusal)
	case !n.Forwarder.Admits(n.Startup.Loading()),
		a.Regions != nil && a.Regions.Loading(), a.Replication().following().Loading(), n.Restores.Loading():
		return errors.New("the data is being loaded")
	case a.Replication().Role().Has(transport.MasterDown):
		return errLinkDown
	case n.Router.Cluster() && !n.Health.Covered() && c.ClusterFullCoverage && !c.ClusterReadsWhenDown:
		_, served := n.Map().Assigned()
		return fmt.Errorf("%d of %d slots are served", served, hashslot.Count)
	}
	return n.Router.CheckServes(ctx)
}

// checkReady implements /ready.
func checkReady(ctx context.Context, a *Admin) error {
	if err := checkHealth(ctx, a); err != nil {
		return err
	}
	if at := a.Replication().following(); at != nil && at.ID == "" { // It has never received the data.
		return errLinkDown
	}
	return a.Node.Placement.CheckReady(ctx)
}
