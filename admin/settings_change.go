package admin

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/security"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/transport"
)

// This file implements CONFIG SET with several nodes. A directive is either node-local or
// cluster-wide (config/cluster_wide.go). Node-local values are applied first, because only applying
// them shows whether they work. They are rolled back if the cluster-wide part definitely fails.
//
// Cluster-wide values are committed to the control group as the next settings revision. Every node,
// including this one, then applies them through ClusterSettings. If two changes race for a
// revision, the loser is retried on top of the winner.

var (
	errSettingsUnknown = errors.New("UNCERTAIN the settings may or may not have been changed: the control group did not respond in time")
	errSettingsRace    = errors.New("TRYAGAIN the settings are being changed concurrently, nothing was executed")
	errSettingsDown    = errors.New("CLUSTERDOWN no setting was changed: a majority of the cluster's nodes is unreachable")
	errOtherAuth       = errors.New("this node's masterauth differs from the cluster's: send the command to another node")
)

// setConfig implements CONFIG SET.
func (a *Admin) setConfig(s *transport.Session, args []string) (err error) {
	if err := a.confirmTerm(s); err != nil {
		return err
	}
	var everywhere []string
	for i := 0; i < len(args); i += 2 {
		if name := strings.ToLower(args[i]); config.Everywhere(name) {
			everywhere = append(everywhere, name)
		}
	}
	if !a.Node.Router.Clustered() || len(everywhere) == 0 {
		s.Changing(func() { err = a.Config.Set(args, isLocal(s)) })
		return err
	}
	// Wrong credentials may be what keeps this node from joining, so they can always be corrected.
	if slices.ContainsFunc(everywhere, func(name string) bool { return !isJoinCredential(name) }) {
		if err := a.awaitFormed(s.Context()); err != nil {
			return err
		}
	}
	if a.Node.Settings.AwaitSharing(context.Background()) {
		s.Changing(func() { err = a.setInCluster(s.Context(), s.Server().Users(), args, isLocal(s)) })
		return err
	}
	if err = a.Config.Set(args, isLocal(s)); err == nil {
		a.Node.Log().Warn("CONFIG SET changed only this node: it applies to all nodes once they run release "+rules.ClusterSettings.Release()+" or later",
			"directives", strings.Join(everywhere, " "), "to-do", "send it to each node")
	}
	return err
}

// isJoinCredential reports whether a node authenticates itself to other nodes with a directive.
func isJoinCredential(name string) bool {
	return slices.Contains([]string{"masterauth", "masteruser", "primaryauth", "primaryuser"}, name)
}

func (a *Admin) setInCluster(ctx context.Context, users *security.Users, args []string, local bool) error {
	draft, err := a.Config.Draft(args, local)
	if err != nil {
		return err
	}
	if err := checkSettingSizes(draft.Everywhere); err != nil {
		return err
	}
	if err := a.Config.Probe(args, local); err != nil { // may take longer than changeLimit
		return err
	}
	// Sealing derives and caches keys, which takes seconds on a busy machine. Do that before the
	// time limit starts. If it fails, replicateSettings reports the error.
	_ = a.sealSecrets(&slots.Settings{Secrets: map[string][][]byte{}}, draft.Everywhere)
	ctx, cancel := context.WithTimeout(ctx, changeLimit)
	defer cancel()
	if err := a.Node.Settings.CheckSettings(ctx, nonSecretValues(draft.Everywhere)); err != nil {
		return err
	}
	undo, err := a.setNodeLocal(draft.Own, local)
	if err != nil {
		return err
	}
	if err = a.replicateSettings(ctx, users, draft.Shared, local); err != nil && !errors.Is(err, errSettingsUnknown) {
		undo()
	}
	return err
}

// setNodeLocal applies node-local name-value pairs, and returns a function that undoes the change.
func (a *Admin) setNodeLocal(own []string, local bool) (undo func(), err error) {
	if len(own) == 0 {
		return func() {}, nil
	}
	before := map[string]string{}
	for i := 0; i < len(own); i += 2 {
		for _, p := range a.Config.Get(own[i]) {
			before[p.Name] = p.Value
		}
	}
	if err := a.Config.Set(own, local); err != nil {
		return nil, err
	}
	set := a.settingsNow(before)
	return func() {
		var args []string
		for name, value := range a.valuesToRestore(before, set) {
			args = append(args, name, value)
		}
		if len(args) == 0 {
			return
		}
		if err := a.Config.Set(args, local); err != nil {
			a.Node.Log().Error("CONFIG SET failed, and this node cannot restore its previous settings", "error", err)
		}
	}, nil
}

// replicateSettings commits cluster-wide name-value pairs, retrying after conflicts. It rolls them
// back if a node cannot apply them.
func (a *Admin) replicateSettings(ctx context.Context, users *security.Users, args []string, local bool) error {
	for range changeTries {
		revision := a.Node.Settings.SettingsRevision()
		draft, err := a.Config.Draft(args, local)
		if err != nil {
			return err
		}
		before := a.beforeSetting(draft.Everywhere)
		next, err := a.nextSettings(users, revision, draft.Everywhere, before.setPassword)
		if err != nil {
			return err
		}
		err = a.Node.Settings.SetSettings(ctx, next)
		refused := (*node.SettingsRefusedError)(nil)
		switch {
		case err == nil:
			return nil
		case errors.Is(err, slots.ErrSettingsChanged):
			awaitRevision(ctx, a.Node.Settings.SettingsRevision, revision)
		case errors.Is(err, slots.ErrUsersChanged):
			awaitRevision(ctx, users.Revision, next.Users.Revision-1)
		case errors.As(err, &refused):
			return a.rollBackSettings(slots.WithTerm(ctx, 0), users, before, refused)
		case slots.StaleTerm(err) != nil:
			return slots.StaleTerm(err)
		case errors.Is(err, node.ErrSettingsNotMade):
			return errSettingsDown
		default:
			a.Node.Log().Warn("the outcome of a settings change is unknown", "reason", err)
			return errSettingsUnknown
		}
		if ctx.Err() != nil {
			break
		}
	}
	return errSettingsRace
}

// awaitRevision waits until this node has a revision newer than old, on which a retry can build.
func awaitRevision(ctx context.Context, now func() uint64, old uint64) {
	for now() <= old && ctx.Err() == nil {
		time.Sleep(time.Millisecond)
	}
}

// settingsNow returns the current values of the directives in change.
func (a *Admin) settingsNow(change map[string]string) map[string]string {
	now := map[string]string{}
	for name := range change {
		if value, ok := a.Config.Value(name); ok {
			now[name] = value
		}
	}
	return now
}

// settingsBefore holds the state needed to roll back a change.
type settingsBefore struct {
	values, newValues       map[string]string
	passwords, newPasswords []string // Those of the default user, as ACL rules.
	groupMemory             bool     // maxmemory applied per shard instead of per node.
}

// beforeSetting records the state that values are about to replace.
func (a *Admin) beforeSetting(values map[string]string) *settingsBefore {
	return &settingsBefore{values: a.settingsNow(values), newValues: values, groupMemory: !a.Node.Memory.LimitsNode()}
}

// setPassword applies the new requirepass to the default user, and records the change.
func (b *settingsBefore) setPassword(u *security.Users) error {
	b.passwords = defaultPasswords(u)
	err := u.DefaultPassword(b.newValues[requirePass])
	b.newPasswords = defaultPasswords(u)
	return err
}

// restorePasswords undoes setPassword, unless the passwords have been changed again.
func (b *settingsBefore) restorePasswords(u *security.Users) error {
	if !slices.Equal(defaultPasswords(u), b.newPasswords) {
		return nil
	}
	_, err := u.Set(security.DefaultName, append([]string{"resetpass"}, b.passwords...))
	return err
}

// defaultPasswords returns the ACL rules that define the default user's passwords.
func defaultPasswords(u *security.Users) []string {
	return slices.DeleteFunc(strings.Split(u.Default().Rules().String(), " "), func(rule string) bool {
		return rule != "nopass" && !strings.HasPrefix(rule, "#")
	})
}

// valuesToRestore returns the values that undo a change from before to set. It omits the directives
// to which a later change has given a third value.
func (a *Admin) valuesToRestore(before, set map[string]string) map[string]string {
	restore := map[string]string{}
	for name, now := range a.settingsNow(before) {
		if now == set[name] || now == before[name] { // This node may have refused the change.
			restore[name] = before[name]
		}
	}
	return restore
}

// rollBackSettings undoes a change that a node cannot apply, and returns the error for the client.
func (a *Admin) rollBackSettings(ctx context.Context, users *security.Users, before *settingsBefore, refused *node.SettingsRefusedError) error {
	failed := config.Refused(refused.Directive, refused)
	for range changeTries {
		revision := a.Node.Settings.SettingsRevision()
		next, err := a.nextSettings(users, revision, a.valuesToRestore(before.values, before.newValues), before.restorePasswords)
		if next.GroupMemory = before.groupMemory; err == nil {
			err = a.Node.Settings.SetSettings(ctx, next)
		}
		switch {
		case errors.Is(err, slots.ErrSettingsChanged):
			awaitRevision(ctx, a.Node.Settings.SettingsRevision, revision)
			continue
		case errors.Is(err, slots.ErrUsersChanged):
			awaitRevision(ctx, users.Revision, next.Users.Revision-1)
			continue
		case err != nil:
			a.Node.Log().Error("a node cannot apply a CONFIG SET, and the other nodes cannot roll it back", "reason", refused, "error", err)
			return errSettingsUnknown
		}
		return failed
	}
	return errSettingsUnknown
}

// nonSecretValues returns the values that may be sent unencrypted.
func nonSecretValues(values map[string]string) map[string][]byte {
	out := bytesOf(values)
	maps.DeleteFunc(out, func(name string, _ []byte) bool { return slices.Contains(secretSettings, name) })
	return out
}

// nextSettings builds the revision that sets values. If they include requirepass, the revision also
// carries the ACL users, as modified by edit.
func (a *Admin) nextSettings(users *security.Users, revision uint64, values map[string]string, edit func(*security.Users) error) (slots.Settings, error) {
	next := slots.Settings{Revision: revision + 1, Values: nonSecretValues(values), Secrets: map[string][][]byte{}}
	if _, named := values[requirePass]; named {
		draft, at := users.Copy()
		before := draft.Text()
		if err := edit(draft); err != nil {
			return next, config.Refused(requirePass, err)
		}
		// Before the first revision each node has the users of its own configuration.
		if at == 0 || draft.Text() != before {
			u := clusterUsers(draft, at+1)
			next.Users = &u
		}
	}
	return next, a.sealSecrets(&next, values)
}

// sealSecrets encrypts the secret values and adds them to next. If masterauth changes, it also
// re-encrypts all existing secrets with the new key.
func (a *Admin) sealSecrets(next *slots.Settings, values map[string]string) (err error) {
	auth, newAuth := values[masterAuth]
	if !newAuth && !slices.ContainsFunc(sealedSettings, func(name string) bool { _, named := values[name]; return named }) {
		return nil
	}
	keys, now := &a.Settings.keys, a.Config.Current()
	keys.setCluster(a.Node.Map().Cluster)
	var agreed map[string][][]byte
	if s := a.Node.Map().Settings; s != nil {
		agreed = s.Secrets
	}
	if seals := agreed[masterAuth]; seals != nil {
		if newest, err := keys.openAuth(now.MasterAuth, seals); err != nil || newest != now.MasterAuth {
			return errOtherAuth
		}
	}
	if !newAuth {
		auth = now.MasterAuth
	} else if next.Secrets[masterAuth], err = keys.nextAuth(now.MasterAuth, auth, agreed[masterAuth]); err != nil {
		return err
	}
	for _, name := range sealedSettings {
		value, named := values[name]
		switch level := a.Node.Level(); {
		case named && name != requirePass && !level.Has(rules.SealedSettings):
			return &rules.NeededError{What: name, Level: rules.SealedSettings, Now: level}
		case !named:
			if !newAuth || agreed[name] == nil {
				continue
			}
			value = a.Config.Get(name)[0].Value
		}
		sealed, err := keys.seal(auth, name, value)
		if err != nil {
			return err
		}
		next.Secrets[name] = [][]byte{sealed}
	}
	return nil
}
