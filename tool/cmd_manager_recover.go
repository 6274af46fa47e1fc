package tool

import (
	"context"
	"io"
	"strings"
)

// managerRecover implements "quorate manager recover", for machines that are permanently lost. The
// managers' own state, and each database that has lost its majority, continue with the remaining
// replicas. That can lose writes, so without --yes it only prints the plan.
func managerRecover(c *call) action {
	f := newManagerFlags(c)
	f.addWaitFlag()
	yes := f.Bool("yes", false, "Perform the recovery. Data that only the lost machines had is lost")
	return func(ctx context.Context, _ []string, _, _ io.Writer) error {
		c, err := f.client(ctx, false)
		if err != nil {
			return f.failed(err)
		}
		if *yes {
			if err := c.Recover(ctx, f.wait, f.tell); err != nil {
				return f.failed(err)
			}
			if !f.wait {
				return f.printIf(f.json, c.LastChange())
			}
			return f.failed(f.show(ctx, ""))
		}
		r, err := c.PlanRecovery(ctx)
		switch {
		case err != nil:
			return f.failed(err)
		case f.json:
			return f.print(r)
		case r.Needed:
			return f.answer(ctx, c, "", r.Describe()+"\nNothing was changed. To carry out this plan, add --yes.")
		}
		return f.answer(ctx, c, "", strings.TrimSpace(r.Describe()+"\nThere is nothing to recover."))
	}
}
