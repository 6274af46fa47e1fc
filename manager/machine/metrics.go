package machine

import (
	"context"
	"net/http"

	"github.com/quorate/quorate/manager/cluster"
	"github.com/quorate/quorate/manager/figures"
)

// Figures returns the collector of all machines' metrics, or nil until the machine is in a cluster.
func (m *Manager) Figures() *figures.Keeper { return m.figures.Load() }

// keepFigures starts collecting metrics.
func (m *Manager) keepFigures(c *cluster.Cluster) {
	k := figures.New(figures.Options{Dir: m.opt.Dir, Cluster: c, Operator: m.servers.Operator, Log: m.opt.Log,
		Ask: func(ctx context.Context, machine int, path string, out any) error {
			return m.peers.ask(ctx, c.State().Machines[machine], http.MethodGet, path, nil, out)
		}})
	m.figures.Store(k)
	m.spawn(func() { k.Run(m.ctx) })
}

// Placed returns the slots, role and status of each shard by ID.
func (m *Manager) Placed(ctx context.Context) map[int]figures.Shard {
	all := map[int]figures.Shard{}
	for _, one := range m.Survey(ctx).Shards {
		all[one.ID] = figures.Shard{Slots: one.Slots, Leads: one.Leads, Up: one.Up}
	}
	return all
}
