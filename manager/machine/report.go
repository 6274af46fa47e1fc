package machine

import (
	"context"
	"runtime"

	"github.com/quorate/quorate/manager/actions"
	"github.com/quorate/quorate/manager/host"
	"github.com/quorate/quorate/manager/users"
)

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
