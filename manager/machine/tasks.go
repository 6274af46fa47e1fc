package machine

import (
	"github.com/quorate/quorate/manager/actions"
	"github.com/quorate/quorate/manager/alerts"
	"github.com/quorate/quorate/manager/backups"
	"github.com/quorate/quorate/manager/cluster"
	"github.com/quorate/quorate/manager/control"
	"github.com/quorate/quorate/manager/ldap"
)

// tasks lists the work of the leading manager; see package control. Add new tasks here.
func (m *Manager) tasks(c *cluster.Cluster) []control.Task {
	databases := &control.Databases{Cluster: c, Machines: m.peers, Users: m.databaseUsers, Log: m.opt.Log, Recover: m.recovery.conclude}
	all := []control.Task{
		databases.Task(),
		databases.DefaultTask(),
		ofRights(m.keeper.Task()),
		ofRights((&ldap.Teller{Cluster: m.Operator()}).Task()),
		control.RaiseFormat(c, m.peers),
		control.ForgetMachines(c),
		control.StoreAddresses(c, c.Moved),
		control.StoreSizes(c, m.peers),
		control.UpgradeSystem(c, m.peers),
		m.Authority().Task(),
		control.NoteAbsent(c, m.peers),
		actions.Away(c),
		backups.Task(c, m.peers.Up), backups.Forget(c), (&backups.Archiver{Servers: m.Operator()}).Task(),
		backups.RestoreTestTask(c, m.Operator()),
		(&alerts.Watcher{Cluster: c, Source: m}).Task(), alerts.ByMail(c), alerts.ByWebhook(c),
	}
	if m.opt.Tasks != nil {
		all = append(all, m.opt.Tasks(m)...)
	}
	return all
}

// ofRights marks a task that must finish before a starting server admits clients.
func ofRights(t control.Task) control.Task {
	t.Rights = true
	return t
}

// Authority returns the cluster's certificate authority.
func (m *Manager) Authority() *control.Authority {
	return &control.Authority{Cluster: m.cluster.Load(), Machines: m.peers}
}
