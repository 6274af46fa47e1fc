package machine

import (
	"errors"
	"io/fs"
	"os"
)

// A machine that was removed while offline cannot learn this from the system database, where it no
// longer has a member. Instead, the other managers answer its requests with 410 Gone. Machine IDs
// are never reused, so they can be wrong only if their state is outdated. A manager therefore gives
// this answer only if its state is newer than the caller's.

// errGone is returned if another manager reports that this machine has been removed.
var errGone = errors.New("this machine was removed from the cluster")

// depart deletes the cluster's servers and files from this machine, and requests a restart.
func (m *membership) depart() {
	select {
	case <-m.restart:
		return
	default:
	}
	m.opt.Log.Warn("this machine was removed from its cluster; deleting its servers so that it can join another one")
	err := os.Remove(m.path("machine.json")) // This is the commit point of leaving.
	names, failed := m.servers.Names()
	failed = errors.Join(failed, m.host.StopRelay())
	for _, name := range names {
		failed = errors.Join(failed, m.servers.Delete(m.ctx, name))
	}
	for _, name := range []string{"state.json", "addresses.json", "certificate.json", "ca.pem", "machine.pem", "machine.key", outageFile} {
		if err := os.Remove(m.path(name)); !errors.Is(err, fs.ErrNotExist) {
			failed = errors.Join(failed, err)
		}
	}
	if err = errors.Join(err, failed); err != nil {
		m.opt.Log.Error("cannot delete all of the cluster's data from this machine", "reason", err)
	}
	m.requestRestart()
}
