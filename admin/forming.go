package admin

import (
	"context"
	"errors"
	"time"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/transport"
)

// errForming is the reply to a command that needs a cluster that has not formed yet.
var errForming = errors.New("TRYAGAIN the cluster is not formed yet, nothing was executed")

// awaitFormed waits while this node's cluster is forming, and returns errForming if that takes too
// long. Commands call it before they draw conclusions from the slot map, which is empty until then.
func (a *Admin) awaitFormed(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, changeLimit)
	defer cancel()
	for a.Node.Startup.Forming() {
		if !retry.Sleep(ctx, 5*time.Millisecond) {
			return errForming
		}
	}
	return nil
}

// whenFormed returns a handler that calls run once the cluster has formed, or replies TRYAGAIN.
func (a *Admin) whenFormed(run func(*transport.Session, [][]byte)) func(*transport.Session, [][]byte) {
	return func(s *transport.Session, args [][]byte) {
		if err := a.awaitFormed(s.Context()); err != nil {
			userError(s, err)
			return
		}
		run(s, args)
	}
}
