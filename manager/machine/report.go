package machine

import (
	"context"
	"runtime"

	"github.com/quorate/quorate/manager/actions"
	"github.com/quorate/quorate/manager/host"
	"github.com/quorate/quorate/manager/users"
)

// Managers poll each other for reports, to detect failures and to show the cluster's status. This
// file adds the manager's own data to the host's report on its servers: the version of its state,
// the machine addresses that it knows (Seats), and its jobs. The leading manager also reports up to
// which state revision the databases have received their users (Told).

// reporter builds the report that this machine gives to all managers, including its own.
type reporter struct {
	*core
	host   *host.Host
	jobs   *actions.Runner
	keeper *users.Keeper
}

// report describes this machine. It includes metrics if figures is set.
func (rp *reporter) report(ctx context.Context, figures bool) *Report {
	s := rp.State()
	r := rp.host.Report(ctx, s, rp.Machine(), figures)
	r.Memory, r.Cores = rp.memory(), runtime.NumCPU()
	if s != nil {
		c := rp.cluster.Load()
		r.Revision, r.Generation, r.Seats = s.Revision, generation(c), c.Addresses.All()
		r.Jobs, r.JobKinds = rp.jobs.Status(), actions.Kinds()
		if s.Leader == r.Machine {
			r.Told = rp.keeper.Reached(s)
		}
	}
	return r
}
