package server

import (
	"sync"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/internal/headroom"
)

// sizing updates the limits that depend on both the configuration and the process's memory limit,
// such as those of client buffers. Either can change while the server runs.
type sizing struct {
	cfg     *config.Config
	updates []func()
}

// limitProcess applies quorate-memory-limit, now and after each change.
func (z *sizing) limitProcess() {
	headroom.Configure(z.cfg.Current().MemoryLimit)
	headroom.LimitHeap()
	z.cfg.OnChange("quorate-memory-limit", func(s *config.Settings) {
		headroom.Configure(s.MemoryLimit)
		z.update()
	})
}

func (z *sizing) update() {
	for _, update := range z.updates {
		update()
	}
}

// follow calls set now, and whenever the memory limit or one of the directives changes. capacity is
// how many bytes the process could allocate if it had just started. All calls of follow must
// precede watch.
func (z *sizing) follow(set func(s *config.Settings, capacity int64), directives ...string) {
	var mu sync.Mutex
	update := func() {
		mu.Lock()
		defer mu.Unlock()
		set(z.cfg.Current(), headroom.Capacity())
	}
	update()
	z.updates = append(z.updates, update)
	for _, name := range directives {
		z.cfg.OnChange(name, func(*config.Settings) { update() })
	}
}

// watch follows the memory limit until stop is closed.
func (z *sizing) watch(stop <-chan struct{}, log hclog.Logger) {
	headroom.Watch(stop, func() {
		z.update()
		_, source := headroom.Limit()
		log.Info("the memory limit of the process has changed", "usable_bytes", headroom.Capacity(), "source", source)
	})
}
