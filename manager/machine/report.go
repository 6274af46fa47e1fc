package machine

import (
	"context"
	"runtime"

	"github.com/quorate/quorate/manager/actions"
	"github.com/quorate/quorate/manager/host"
)

// report describes this machine, with figures if they are wanted.
func (m *Manager) report(ctx context.Context, figures bool) *Report {
	s := m.State()
	r := m.host.Report(ctx, s, m.Machine(), figures)
	r.Memory, r.Cores = m.memory(), runtime.NumCPU()
	if s != nil {
		r.Revision, r.Generation, r.Seats = s.Revision, generation(m.cluster.Load()), m.addresses.All()
		r.Jobs, r.JobKinds = m.jobs.Status(), actions.Kinds()
		if s.Leader == r.Machine {
			r.Told = m.keeper.Reached(s)
		}
	}
	return r
}

// memory returns how many bytes this machine has for databases.
func (m *Manager) memory() int64 {
	if m.opt.Memory != 0 {
		return m.opt.Memory
	}
	return host.Memory()
}
