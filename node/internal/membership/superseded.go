package membership

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/quorate/quorate/internal/descriptors"
	"github.com/quorate/quorate/node/datadir"
	"github.com/quorate/quorate/node/internal/core"
)

// A node is superseded if another cluster serves in its place: its cluster was recovered from a
// survivor while it was down, or it holds keys of its own at the address of another cluster's
// missing member. It learns that from the probes that nodes send to their members' addresses
// (replacement.go), and must stop serving, or clients would write to two diverging data sets. The
// code also calls such a node displaced.
//
// The node closes its replicas, keeps their files, and returns an explanatory error to clients. A
// marker file preserves this state across restarts, because the other cluster may not be reachable
// at once. Only an operator can clear it, by deleting the file. If the node cleared it when the
// probes stop, both sides would serve during a partition.

// Displaced reports whether another cluster serves in this node's place.
func (r *Replacement) Displaced() bool { return r.n.SupersededBy() != nil }

// Refusal returns the error reply of a removed or superseded node, or "" if the node may serve.
func (r *Replacement) Refusal() string { return r.n.Refusal() }

// displace marks this node as superseded and stops serving.
func (r *Replacement) displace(d *core.Supersession) {
	defer r.n.LockMembership()()
	if r.noteDisplacement(d) {
		r.retire()
	}
}

// noteDisplacement persists that this node is superseded. It returns false if that was already
// known.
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

// retire closes the replicas of a superseded node. The caller must hold the membership lock.
func (r *Replacement) retire() {
	if done, err := r.host.Halt(); err == nil {
		done()
	}
}

// readDisplacement reads the marker file. It returns nil if there is none.
func (r *Replacement) readDisplacement() *core.Supersession {
	path := filepath.Join(r.n.Options.Dir, datadir.DisplacedFile)
	// Unlike opening the file, this works if the process is out of file descriptors.
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	text, err := descriptors.ReadFile(path)
	d := &core.Supersession{}
	if err == nil {
		err = json.Unmarshal(text, d)
	}
	if err != nil {
		r.n.Log.Warn("cannot read the file that records why this node stopped serving", "file", path, "reason", err)
		d = &core.Supersession{At: "an unknown address (" + datadir.DisplacedFile + " is unreadable)", Superseded: true}
	}
	r.n.Log.Warn("this node is not serving: "+d.Reply()[len("CLUSTERDOWN "):], "cluster", d.Cluster, "file", path)
	return d
}

// findSuccessor probes the addresses of all members at startup, and reports whether this node is
// superseded. No replica serves before this check has completed.
func (r *Replacement) findSuccessor() bool {
	v := &r.probes
	if !r.n.IsSuperseded() && r.n.CurrentCluster() != "" {
		if places := r.memberPlaces(); len(places) > 0 {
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

// memberPlaces returns the recorded and the discovered addresses of the other members.
func (r *Replacement) memberPlaces() (places []probeTarget) {
	members := r.addresses.members()
	// A sole voter leads before it has replayed the slot map, which then lacks members.
	if c := r.n.Control(); c != nil {
		for _, s := range c.Members() {
			if id := string(s.ID); id != r.n.ID() {
				members[id] = append(members[id], string(s.Address))
			}
		}
	}
	for id, addrs := range members {
		addrs = append(addrs, r.addresses.Resolve(id, addrs[0]))
		slices.Sort(addrs)
		for _, addr := range slices.Compact(addrs) {
			places = append(places, probeTarget{Node: id, Addr: addr})
		}
	}
	return places
}

// MayLead waits for the startup check and returns an error if this node is superseded. A new leader
// calls it before serving.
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
