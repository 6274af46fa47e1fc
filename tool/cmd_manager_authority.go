package tool

import (
	"context"
	"io"
	"strings"

	"github.com/quorate/quorate/manager/remote"
)

// This file implements "quorate manager authority", which shows or replaces the certificate
// authority (CA) of a cluster of managers, for example after its key has leaked. A replacement has
// two steps, so that clients can get the new CA in between: "replace" creates a CA that is trusted
// alongside the old one, and "retire" switches to it.

func managerAuthority(c *call) action {
	f := newManagerFlags(c)
	f.addWaitFlag()
	return func(ctx context.Context, words []string, _, _ io.Writer) error {
		c, err := f.client(ctx, false)
		if err != nil {
			return f.failed(err)
		}
		var a *remote.Authority
		switch strings.Join(words, "") {
		case "":
			a, err = c.Authority(ctx)
		case "replace":
			a, err = c.ReplaceAuthority(ctx)
		case "retire":
			a, err = c.RetireAuthority(ctx, f.wait, f.tell)
		}
		if err != nil {
			return f.failed(err)
		}
		text := a.Text
		if a.Reason != "" {
			text += "\nThe replacement is waiting " + a.Reason + "."
		}
		return f.failed(f.answer(ctx, c, remote.AuthorityPath, text))
	}
}
