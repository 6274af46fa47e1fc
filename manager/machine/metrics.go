package machine

import (
	"context"
	"net/http"

	"github.com/quorate/quorate/manager/cluster"
	"github.com/quorate/quorate/manager/figures"
)

// Figures returns who measures this machine, and knows how the others are; nil before it is in a cluster.
func (m *Manager) Figures() *figures.Keeper { return m.figures.Load() }

// keepFigures begins to measure.
func (m *Manager) keepFigures(c *cluster.Cluster) {
	k := figures.New(figures.Options{Dir: m.opt.Dir, Cluster: c, Operator: m.servers.Operator, Log: m.opt.Log,
		Ask: func(ctx context.Context, machine int, path string, out any) error {
			return m.peers.ask(ctx, c.State().Machines[machine], http.MethodGet, path, nil, out)
		}})
	m.figures.Store(k)
	m.spawn(func() { k.Run(m.ctx) })
}

// Placed returns where the shards of databases are, by their numbers.
func (m *Manager) Placed(ctx context.Context) map[int]figures.Shard {
	all := map[int]figures.Shard{}
	for _, one := range m.Survey(ctx).Shards {
		all[one.ID] = figures.Shard{Slots: one.Slots, Leads: one.Leads, Up: one.Up}
	}
	return all
}
