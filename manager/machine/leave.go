package machine

import (
	"errors"
	"io/fs"
	"os"
)

// A machine that was removed from its cluster while it was away can't read that in the system database: it has no member there any more. It is
// told by the others, who answer its questions with "gone". They may be wrong only if they know less than it does, as numbers of machines are
// never used twice; so who says it has to know a newer state.

// errGone is returned if another machine says that this one isn't in the cluster any more.
var errGone = errors.New("this machine was removed from the cluster")

// depart deletes what this machine has of its cluster.
func (m *membership) depart() {
	select {
	case <-m.restart:
		return
	default:
	}
	m.opt.Log.Warn("this machine was removed from its cluster; deleting its servers so that it can join another one")
	err := os.Remove(m.path("machine.json")) // from here on it is in none, whatever happens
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
	m.beginAnew()
}
