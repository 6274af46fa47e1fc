package admin

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/security"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/transport"
)

// A change of users is this node's own in plain mode. In a cluster it is tried on a
// copy, and the whole set goes through the control group as the next revision; if
// another node was faster, once more. Enforcement follows from what comes back
// (Users.Sync), on this node before the client is answered.

const (
	changeTries = 20
	changeLimit = 5 * time.Second
)

// errUsersUnknown is the reply after which a client must look itself.
var errUsersUnknown = errors.New("UNCERTAIN the change to the users may or may not have been applied: the control group did not respond in time")

// changeUsers makes a change of the users for a session, which may be nil. What
// edit returns is returned; an error from elsewhere begins with its own code.
func (ac *ACLCommands) changeUsers(srv *transport.Server, by *transport.Session, edit func(*security.Users) (security.Change, error)) (c security.Change, err error) {
	if ac.a.Node == nil || !ac.a.Node.Router.Clustered() {
		c, err = edit(srv.Users())
		srv.ApplyUsers(c, by)
		return c, err
	}
	change := func(ctx context.Context) {
		if err = ac.a.awaitFormed(ctx); err != nil {
			return
		}
		if c, err = ac.changeClusterUsers(ctx, srv.Users(), edit); err == nil {
			return
		}
		if err = ac.awaitLevel(ctx, err); err == nil {
			c, err = ac.changeClusterUsers(ctx, srv.Users(), edit)
		}
	}
	if by == nil {
		change(context.Background())
	} else {
		by.Changing(func() { change(by.Context()) })
	}
	return c, err
}

func (ac *ACLCommands) changeClusterUsers(ctx context.Context, users *security.Users, edit func(*security.Users) (security.Change, error)) (security.Change, error) {
	ctx, cancel := context.WithTimeout(ctx, changeLimit)
	defer cancel()
	for range changeTries {
		draft, revision := users.Copy()
		before, old := draft.Text(), clusterUsers(draft, revision)
		change, problem := edit(draft)
		if problem != nil || draft.Text() == before {
			return change, problem
		}
		next := clusterUsers(draft, revision+1)
		if err := fitUsers(old, next); err != nil {
			return security.Change{}, err
		}
		err := ac.a.Node.Settings.SetUsers(ctx, next)
		if stale := slots.StaleTerm(err); stale != nil {
			return security.Change{}, stale
		}
		if level := (*rules.NeededError)(nil); errors.As(err, &level) {
			return security.Change{}, level
		}
		if err != nil && !errors.Is(err, slots.ErrUsersChanged) {
			ac.a.Node.Log().Warn("the users were not changed", "reason", err)
			return change, errUsersUnknown
		}
		// Ours, or the one that was faster, is going to be in force here.
		for users.Revision() <= revision {
			if !retry.Sleep(ctx, time.Millisecond) {
				return change, errUsersUnknown
			}
		}
		if err == nil {
			return change, nil
		}
	}
	return security.Change{}, errors.New("TRYAGAIN the users are being changed concurrently, nothing was executed")
}

// clusterUsers words users as a revision of the cluster's.
func clusterUsers(users *security.Users, revision uint64) slots.Users {
	next := slots.Users{Revision: revision}
	for _, u := range users.All() {
		next.All = append(next.All, slots.User{Name: []byte(u.Name), Rules: []byte(u.Rules().String())})
	}
	return next
}

// userError replies an error of changeUsers or setConfig: those about the cluster have a code of their own.
func userError(s *transport.Session, err error) {
	text := err.Error()
	if code, _, _ := strings.Cut(text, " "); code != "UNCERTAIN" && code != "TRYAGAIN" && code != "CLUSTERDOWN" && code != "STALETERM" {
		text = "ERR " + text
	}
	s.Error(text)
}

// FollowUsers has CONFIG SET of what concerns users take effect. It also limits further changes
// of users to the feature level. The users that were loaded before are not checked.
func (ac *ACLCommands) FollowUsers(srv *transport.Server) {
	users := srv.Users()
	if ac.a.Node != nil {
		users.Commands.FollowLevel(commandLevels(), ac.usersLevel)
	}
	follow := func(s *config.Settings) { followACL(users, s) }
	ac.a.Config.OnChange("acllog-max-len", follow)
	ac.a.Config.OnChange("acl-pubsub-default", follow)
	// Users can have been changed since the directive was set, so there is no way back to them. Where the cluster
	// agrees on the directive the users come with it.
	ac.a.Config.OnApplyLast(func(_, next *config.Settings) error {
		_, err := ac.changeUsers(srv, nil, func(u *security.Users) (security.Change, error) {
			return security.Change{}, u.DefaultPassword(next.RequirePass)
		})
		return err
	}, "requirepass")
}
