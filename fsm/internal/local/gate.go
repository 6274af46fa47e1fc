package local

import "sync"

// A Gate limits how many Lua scripts run at once, to bound their total memory, and admits the
// others in order. The zero value is ready to use. It is safe for concurrent use. It only delays
// scripts, so it cannot influence the replicated state.
type Gate struct {
	mu      sync.Mutex
	running int
	most    int
	waiting []chan struct{}
}

// Enter waits until fewer than most scripts are running. most must be positive. Leave must follow.
func (g *Gate) Enter(most int) {
	g.mu.Lock()
	if g.most = most; g.running < most && len(g.waiting) == 0 {
		g.running++
		g.mu.Unlock()
		return
	}
	turn := make(chan struct{})
	g.waiting = append(g.waiting, turn)
	g.mu.Unlock()
	<-turn
}

// Leave ends a script.
func (g *Gate) Leave() {
	g.mu.Lock()
	defer g.mu.Unlock()
	for g.running--; g.running < g.most && len(g.waiting) > 0; g.running++ {
		close(g.waiting[0])
		g.waiting = g.waiting[1:]
	}
}
