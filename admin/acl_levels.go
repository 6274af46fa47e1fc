package admin

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/rules"
)

// This file tells package security which feature level introduced each command. The level is the
// version of behavior that all nodes support. ACL rules must not name a newer command, because a
// node on an older release would then deny the user everything (security/levels.go).

// sessionCommandLevels lists the connection and server commands that the first release lacked, by
// the level of the first release that has them. A container stands for its subcommands. These
// commands never enter the log, so unlike data commands they have no level in the command table.
// TestACLRulesFollowReleases fails if one is missing.
var sessionCommandLevels = map[rules.Level]string{
	3: `client|maint_notifications client|no-touch client|setinfo cluster|addslots
		cluster|addslotsrange cluster|bumpepoch cluster|count-failure-reports cluster|delslots
		cluster|delslotsrange cluster|drain cluster|failover cluster|flushslots cluster|forget
		cluster|links cluster|meet cluster|migration cluster|myshardid cluster|replicate
		cluster|reset cluster|saveconfig cluster|set-config-epoch cluster|setslot cluster|slaves
		cluster|slot-stats cluster|state`,
	5: `client|capa client|import-source client|operator-term clusterscan cluster|recover commandlog
		waitaof`,
	6: `client|operator-log client|operator-node client|operator-ready regions`,
	7: `changes regions|admit regions|unhome ts.mget ts.mrange ts.mrevrange ts.queryindex
		ft._definitions ft._list ft.aggregate ft.aliasadd ft.aliasdel ft.aliaslist ft.aliasupdate
		ft.alter ft.config ft.create ft.cursor ft.drop ft.dropindex ft.explain ft.explaincli
		ft.hybrid ft.info ft.search ft.syndump ft.synupdate ft.tagvals`,
	8: `stage`,
	9: `halted`,
}

// commandLevels returns a function that finds the feature level that introduced a command.
func commandLevels() func(*command.Spec) rules.Level {
	byName := map[string]rules.Level{}
	for _, c := range fsm.Commands() {
		byName[strings.ToLower(c.Name)] = c.Level
		for _, sub := range c.Sub {
			byName[strings.ToLower(c.Name+"|"+sub.Name)] = sub.Level
		}
	}
	for level, names := range sessionCommandLevels {
		for name := range strings.FieldsSeq(names) {
			byName[name] = level
		}
	}
	return func(spec *command.Spec) rules.Level {
		container, _, _ := strings.Cut(spec.FullName(), "|")
		return max(rules.First, byName[container], byName[spec.FullName()])
	}
}

// usersLevel returns the feature level at which users are stored. It includes a rise that is
// certain, but that this node has not recorded yet.
func (ac *ACLCommands) usersLevel() rules.Level {
	n := ac.a.Node
	if !n.Router.Clustered() && n.Startup.Loading() {
		return max(n.Level(), n.HighestLevel())
	}
	return max(n.Level(), n.Map().Level)
}

// awaitLevel returns nil if problem was caused by the feature level of a new cluster, and that
// level has now risen. Otherwise, it returns the error for the client. A new cluster stays below
// rules.ProvenNodes until its nodes have authenticated each other.
func (ac *ACLCommands) awaitLevel(ctx context.Context, problem error) error {
	needed, ok := errors.AsType[*rules.NeededError](problem)
	if !ok || needed.Now.Has(rules.ProvenNodes) {
		return problem
	}
	if held := rules.Level(ac.a.Config.Current().FeatureLevel); held > 0 && held < needed.Level {
		return problem
	}
	ctx, cancel := context.WithTimeout(ctx, changeLimit)
	defer cancel()
	for !ac.a.Node.Level().Has(rules.ProvenNodes) {
		if retry.Sleep(ctx, 5*time.Millisecond) {
			continue
		}
		if ac.a.Node.Map().Cluster == "" {
			return errForming
		}
		return problem
	}
	return nil
}
