package server

import (
	"context"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/process"
)

// A restarted node delays its clients until its ACL users are current, because permissions may have
// been revoked while it was down. It gets the newest users from its cluster
// (node.Settings.AwaitUsers). If all nodes were down, only the operator can know of changes, so
// with quorate-await-operator the node also waits for the operator's confirmation. The operator is
// a program such as the manager. Both waits time out, and the node then uses the users that it has.
//
// In the meantime, new connections wait in the kernel's listen queue. Replying -LOADING would be
// worse: go-redis gives up after about 0.7 s, redis-py immediately, and ioredis if AUTH gets that
// reply. All three tolerate a connection that is silent for 5 s.

// admission records the operator's confirmation that clients may be served.
type admission struct {
	once sync.Once
	open chan struct{} // Closed by confirm.
}

func newAdmission() *admission { return &admission{open: make(chan struct{})} }

// confirm admits clients. It is idempotent.
func (a *admission) confirm() { a.once.Do(func() { close(a.open) }) }

// awaitUsers waits until the ACL users are known to be current. After a timeout, it logs a warning
// and returns.
func (s *server) awaitUsers(ctx context.Context) {
	if !s.wasMember {
		return // No other node can have changed the users.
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
