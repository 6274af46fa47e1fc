package server

import (
	"context"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/process"
)

// Before clients come a server makes sure of who they may be: users may have lost their rights while it was away. Its cluster knows, and is asked for
// the newest users (node.AwaitUsers). Where all nodes were away only the operator can know, and a server with quorate-await-operator waits for his word.
//
// Clients that come meanwhile are connected by the system, and get their first answer later. They could have got -LOADING. But go-redis gives up after
// some 0.7 s of that, redis-py at once, and ioredis if it gets it for its AUTH; all three wait for a connection that is silent for 5 s.

// admission is what the operator says about clients.
type admission struct {
	once sync.Once
	open chan struct{} // closed when he has said that they may come
}

func newAdmission() *admission { return &admission{open: make(chan struct{})} }

// now is his word. It may come again.
func (a *admission) now() { a.once.Do(func() { close(a.open) }) }

// awaitUsers returns when the users are as they should be, or nobody can say so in time.
func (s *server) awaitUsers(ctx context.Context) {
	if !s.returns {
		return // nobody else can have changed them
	}
	if !s.node.Settings.AwaitUsers(ctx) && ctx.Err() == nil {
		s.log.Warn("cannot confirm with a majority of nodes that the users are current: serving clients with the users that this node knows")
	}
	most := time.Duration(s.start.AwaitOperator) * time.Second
	if most == 0 {
		return
	}
	began, late := time.Now(), time.NewTimer(most)
	defer late.Stop()
	select {
	case <-s.admits.open:
		process.Milestone(s.log, "the operator has confirmed the users", "after", time.Since(began).Round(time.Millisecond))
	case <-late.C:
		s.log.Warn("the operator has not confirmed the users: serving clients with the users that this node knows", "after", most)
	case <-ctx.Done():
	}
}
