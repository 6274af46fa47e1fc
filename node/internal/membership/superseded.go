package membership

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/quorate/quorate/internal/descriptors"
	"github.com/quorate/quorate/node/datadir"
	"github.com/quorate/quorate/node/internal/core"
)

// A node is displaced when another cluster serves in its place: see vacancy.go. It closes its replicas, keeps their files, and gives
// clients the reason. A file beside them has that outlast restarts, since the other cluster may not be reached at once then. Whoever
// knows better deletes the file: to let the node decide by itself, because nobody calls it any more, would have both serve in a
// partition.

// Displaced reports whether another cluster serves in this node's place.
func (r *Replacement) Displaced() bool { return r.n.SupersededBy() != nil }

// Refusal returns the error reply of a node that serves nobody any more, "" if it may.
func (r *Replacement) Refusal() string { return r.n.Refusal() }

// displace has this node serve no more.
func (r *Replacement) displace(d *core.Supersession) {
	defer r.n.LockMembership()()
	if r.noteDisplacement(d) {
		r.retire()
	}
}

// noteDisplacement writes down that this node is displaced, and reports whether that is news.
func (r *Replacement) noteDisplacement(d *core.Supersession) bool {
	if !r.n.EnterSuperseded(d) {
		return false
	}
	path := filepath.Join(r.n.Options.Dir, datadir.DisplacedFile)
	r.n.Log.Warn("this node has stopped serving: "+d.Reply()[len("CLUSTERDOWN "):]+". To make it serve anyway, stop it and delete the file",
		"cluster", d.Cluster, "own-cluster", r.n.CurrentCluster(), "file", path)
	text, err := json.Marshal(d)
	if err == nil {
		err = datadir.WriteFile(path, text)
	}
	if err != nil {
		r.n.Log.Warn("cannot record that this node has stopped serving, so it will not know immediately after a restart", "error", err)
	}
	return true
}

// retire closes the replicas of a displaced node. The caller alters the membership.
func (r *Replacement) retire() {
	if done, err := r.host.Halt(); err == nil {
		done()
	}
}

// readDisplacement returns what was written down before, nil if there is nothing.
func (r *Replacement) readDisplacement() *core.Supersession {
	text, err := descriptors.ReadFile(filepath.Join(r.n.Options.Dir, datadir.DisplacedFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	d := &core.Supersession{}
	if err == nil {
		err = json.Unmarshal(text, d)
	}
	if err != nil {
		r.n.Log.Warn("cannot read the file that records why this node stopped serving; asking the other nodes", "file", datadir.DisplacedFile, "reason", err)
		return nil
	}
	r.n.Log.Warn("this node is not serving: "+d.Reply()[len("CLUSTERDOWN "):], "cluster", d.Cluster, "file", filepath.Join(r.n.Options.Dir, datadir.DisplacedFile))
	return d
}

// findSuccessor asks at the addresses of all members, as this node starts, whether another cluster has superseded theirs, and
// reports whether this node is displaced. Its replicas serve nobody before.
func (r *Replacement) findSuccessor() bool {
	v := &r.probes
	if !r.n.IsSuperseded() && r.n.CurrentCluster() != "" {
		var places []probeTarget
		for id, addrs := range r.addresses.members() {
			for _, addr := range addrs {
				places = append(places, probeTarget{Node: id, Addr: addr})
			}
		}
		if len(places) > 0 {
			if d := r.callAt(places); d != nil {
				r.noteDisplacement(d)
			}
		}
	}
	close(v.checked)
	if !r.n.IsSuperseded() {
		return false
	}
	defer r.n.LockMembership()()
	r.retire()
	return true
}

// MayLead waits until this node knows whether its cluster is superseded, and returns an error if it is. A new leader asks before it
// serves.
func (r *Replacement) MayLead(ctx context.Context) error {
	if !r.n.Clustered() {
		return nil
	}
	select {
	case <-r.probes.checked:
	case <-ctx.Done():
		return ctx.Err()
	case <-r.n.Stop:
		return errors.New("the node is stopping")
	}
	if d := r.n.SupersededBy(); d != nil {
		return fmt.Errorf("superseded by cluster %s", d.Cluster)
	}
	return nil
}
