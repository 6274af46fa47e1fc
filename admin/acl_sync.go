package admin

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/internal/descriptors"
	"github.com/quorate/quorate/security"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store/checksum"
	"github.com/quorate/quorate/store/fault"
	"github.com/quorate/quorate/transport"
)

// ClusterUsers puts the users that the control group has agreed on in force on this
// node. It keeps them in a file too: a node that starts again must not let anybody
// in, before it has heard from the others, who couldn't get in before.
type ClusterUsers struct {
	Users *security.Users
	Path  string // of the file
	Warn  func(msg string, args ...any)

	protected bool // the file has the users in force and a checksum that is right
}

// Restore puts the users in force that this node knew when it stopped.
func (c *ClusterUsers) Restore() error {
	data, err := descriptors.ReadFile(c.Path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var u slots.Users
	var state checksum.State
	if err == nil {
		state, err = checksum.DecodeJSON(data, &u)
	}
	if err != nil {
		return fmt.Errorf("cluster users in %s: %w. If you delete this file, the node uses the "+
			"users in its own configuration until it hears from the other nodes", c.Path, err)
	}
	if state == checksum.Repaired {
		c.Warn("repaired a flipped bit in the file with the cluster's users", "file", c.Path)
	}
	c.protected = state == checksum.Right
	c.Users.Sync(u.Revision, rulesOf(u))
	return nil
}

// Sync puts a revision in force. srv is nil as long as there are no clients.
func (c *ClusterUsers) Sync(srv *transport.Server, u slots.Users) {
	before := c.Users.Revision()
	if u.Revision < before || u.Revision == before && c.protected {
		return
	}
	err := c.keep(u)
	if err != nil {
		c.Warn("cannot save the cluster's users on this node", "error", err)
	}
	c.protected = err == nil
	if u.Revision == before {
		return
	}
	open := c.Users.Default().Rules().Open()
	change := c.Users.Sync(u.Revision, rulesOf(u))
	if srv == nil {
		return
	}
	srv.ApplyUsers(change, nil)
	if before == 0 && open && !c.Users.Default().Rules().Open() {
		// Who came before this node knew that there is a password never gave one.
		srv.EndUnproven()
	}
}

// keep writes the users to the file.
func (c *ClusterUsers) keep(u slots.Users) error {
	data, err := json.Marshal(u)
	if err != nil {
		return err
	}
	fault.Point("users: before they are kept")
	if err := config.WriteText(c.Path, string(checksum.AddJSON(data))); err != nil {
		return err
	}
	fault.Point("users: after they are kept")
	return nil
}

func rulesOf(u slots.Users) map[string]string {
	all := map[string]string{}
	for _, user := range u.All {
		all[string(user.Name)] = string(user.Rules)
	}
	return all
}
