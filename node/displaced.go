package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/quorate/quorate/node/datadir"

	"github.com/quorate/quorate/internal/descriptors"
)

// A node is displaced when another cluster serves in its place: see vacancy.go. It closes its replicas, keeps their files, and gives
// clients the reason. A file beside them has that outlast restarts, since the other cluster may not be reached at once then. Whoever
// knows better deletes the file: to let the node decide by itself, because nobody calls it any more, would have both serve in a
// partition.

// displacement says who serves instead of this node.
type displacement struct {
	Cluster string `json:"cluster"`
	At      string `json:"at"` // one of its members, for clients
	// Superseded says that the cluster was recovered from that of this node; else this node has begun anew at the address of one of
	// its members.
	Superseded bool `json:"superseded,omitempty"`
}

// reply returns the error that clients get.
func (d *displacement) reply() string {
	if d.Superseded {
		return "CLUSTERDOWN This node's cluster was recovered without it and now runs at " + d.At + ". If no data is missing there, delete this node's data so that it can join that cluster"
	}
	return "CLUSTERDOWN This node started as a new node at the address of a member of the cluster at " + d.At + ", and has keys of its own. If you do not need them, " +
		"delete its data so that it can join that cluster"
}

// Displaced reports whether another cluster serves in this node's place.
func (r *Replacement) Displaced() bool { return r.n.displacedBy() != nil }

// Refusal returns the error reply of a node that serves nobody any more, "" if it may.
func (r *Replacement) Refusal() string { return r.n.refusesAll() }

// displace has this node serve no more.
func (r *Replacement) displace(d *displacement) {
	defer r.n.alterMembership()()
	if r.noteDisplacement(d) {
		r.retire()
	}
}

// noteDisplacement writes down that this node is displaced, and reports whether that is news.
func (r *Replacement) noteDisplacement(d *displacement) bool {
	if !r.n.enterDisplaced(d) {
		return false
	}
	path := filepath.Join(r.n.opt.Dir, datadir.DisplacedFile)
	r.n.log.Warn("this node has stopped serving: "+d.reply()[len("CLUSTERDOWN "):]+". To make it serve anyway, stop it and delete the file",
		"cluster", d.Cluster, "own-cluster", r.n.clusterNow(), "file", path)
	text, err := json.Marshal(d)
	if err == nil {
		err = datadir.WriteFile(path, text)
	}
	if err != nil {
		r.n.log.Warn("cannot record that this node has stopped serving, so it will not know immediately after a restart", "error", err)
	}
	return true
}

// retire closes the replicas of a displaced node. The caller alters the membership.
func (r *Replacement) retire() {
	if done, err := r.host.halt(); err == nil {
		done()
	}
}

// readDisplacement returns what was written down before, nil if there is nothing.
func (r *Replacement) readDisplacement() *displacement {
	text, err := descriptors.ReadFile(filepath.Join(r.n.opt.Dir, datadir.DisplacedFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	d := &displacement{}
	if err == nil {
		err = json.Unmarshal(text, d)
	}
	if err != nil {
		r.n.log.Warn("cannot read the file that records why this node stopped serving; asking the other nodes", "file", datadir.DisplacedFile, "reason", err)
		return nil
	}
	r.n.log.Warn("this node is not serving: "+d.reply()[len("CLUSTERDOWN "):], "cluster", d.Cluster, "file", filepath.Join(r.n.opt.Dir, datadir.DisplacedFile))
	return d
}

// findSuccessor asks at the addresses of all members, as this node starts, whether another cluster has superseded theirs, and
// reports whether this node is displaced. Its replicas serve nobody before.
func (r *Replacement) findSuccessor() bool {
	v := &r.vacancies
	if !r.n.isDisplaced() && r.n.clusterNow() != "" {
		var places []place
		for id, addrs := range r.addresses.members() {
			for _, addr := range addrs {
				places = append(places, place{Node: id, Addr: addr})
			}
		}
		if len(places) > 0 {
			if d := r.callAt(places); d != nil {
				r.noteDisplacement(d)
			}
		}
	}
	close(v.checked)
	if !r.n.isDisplaced() {
		return false
	}
	defer r.n.alterMembership()()
	r.retire()
	return true
}

// mayLead waits until this node knows whether its cluster is superseded, and returns an error if it is. A new leader asks before it
// serves.
func (r *Replacement) mayLead(ctx context.Context) error {
	if !r.n.clustered() {
		return nil
	}
	select {
	case <-r.vacancies.checked:
	case <-ctx.Done():
		return ctx.Err()
	case <-r.n.stop:
		return errors.New("the node is stopping")
	}
	if d := r.n.displacedBy(); d != nil {
		return fmt.Errorf("superseded by cluster %s", d.Cluster)
	}
	return nil
}
