package main

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"time"
)

const usualPause = 4 * time.Millisecond

// Plan is all that is drawn for a run. The same plan makes the same faults in the same order; how the nodes and
// clients interleave is up to the machine.
type Plan struct {
	Seed     uint64        `json:"seed"`
	Workload string        `json:"workload"`
	Nodes    int           `json:"nodes"`
	Cluster  bool          `json:"cluster"`            // cluster mode, not plain mode
	Shards   int           `json:"shards,omitempty"`   // plain mode: groups between which the keys are divided; 0 is one
	Together bool          `json:"together,omitempty"` // with several: the keys of an operation have one slot all the same
	Moving   bool          `json:"moving,omitempty"`   // slots move all the time
	Regions  int           `json:"regions,omitempty"`  // each with that many nodes
	Active   string        `json:"active,omitempty"`   // all of them write: see active.go
	Made     string        `json:"made,omitempty"`     // how the nodes became one: see made.go
	Clients  int           `json:"clients"`
	Pause    time.Duration `json:"pause,omitempty"` // the longest of a client between two operations; 0 is usualPause
	Delay    time.Duration `json:"delay,omitempty"` // one way, between any two nodes
	Stale    bool          `json:"stale,omitempty"` // clients say READONLY: the run must find an anomaly
	Time     time.Duration `json:"time"`            // of the clients' work
	Faults   []Fault       `json:"faults"`

	CrossSlot bool `json:"cross_slot,omitempty"` // cluster mode: operations span shards
}

// Fault is one or two events at once.
type Fault struct {
	After  time.Duration `json:"after"` // a time without faults
	For    time.Duration `json:"for"`
	Events []Event       `json:"events"`
}

// Event is one kind of fault on one node.
type Event struct {
	Kind string `json:"kind"` // a name in faults
	Node int    `json:"node"`
	Draw uint64 `json:"draw"` // for what else the fault chooses

	Region int `json:"region,omitempty"`
}

// Name names the kinds of a fault, as in "kill+half".
func (f Fault) Name() string {
	var kinds []string
	for _, e := range f.Events {
		kinds = append(kinds, e.Kind)
	}
	return strings.Join(kinds, "+")
}

// draw completes a plan with faults of the given kinds. Two in five come in pairs. An upgrade comes first and alone, and moving is
// there from the beginning to the end.
func (p *Plan) draw(kinds []string) {
	r := rand.New(rand.NewPCG(p.Seed, 1))
	between := func(least, most time.Duration) time.Duration {
		return (least + time.Duration(r.Int64N(int64(most-least)))).Round(time.Millisecond)
	}
	kinds = slices.Clone(kinds)
	if i := slices.Index(kinds, "moving"); i >= 0 {
		kinds = slices.Delete(kinds, i, i+1)
		p.Moving = true
	}
	if i := slices.Index(kinds, "upgrade"); i >= 0 {
		kinds = slices.Delete(kinds, i, i+1)
		p.Faults = append(p.Faults, Fault{After: between(time.Second, 3*time.Second), Events: []Event{{Kind: "upgrade", Node: r.IntN(p.Nodes)}}})
	}
	for sum := time.Duration(0); len(kinds) > 0 && sum < p.Time; {
		f := Fault{After: between(time.Second, 3*time.Second), For: between(500*time.Millisecond, 5*time.Second)}
		for range 1 + r.IntN(5)/3 {
			f.Events = append(f.Events, Event{Kind: kinds[r.IntN(len(kinds))], Node: r.IntN(p.Nodes), Draw: r.Uint64()})
		}
		p.place(f.Events, kinds, r)
		if len(f.Events) == 2 && (f.Events[0].Kind == f.Events[1].Kind || !p.survives(f.Events[0], f.Events[1])) {
			f.Events = f.Events[:1]
		}
		p.Faults = append(p.Faults, f)
		sum += f.After + f.For
	}
}

// favor repeats the favored kinds of faults until they are at least half of the list.
func favor(kinds, favored []string) []string {
	extra := slices.DeleteFunc(slices.Clone(kinds), func(kind string) bool { return !slices.Contains(favored, kind) })
	if len(extra) == 0 {
		return kinds
	}
	return slices.Concat(kinds, slices.Repeat(extra, len(kinds)/len(extra)-1))
}

// place has events happen in regions, if there are any. Half of the faults begin with one between them.
func (p *Plan) place(events []Event, kinds []string, r *rand.Rand) {
	if p.Regions < 2 {
		return
	}
	between := slices.DeleteFunc(slices.Clone(kinds), func(kind string) bool { return faultNamed(kind).between == nil })
	if losing := slices.DeleteFunc(slices.Clone(between), func(kind string) bool { return !faultNamed(kind).forgets }); len(losing) > 0 && r.IntN(2) == 0 {
		between = losing
	}
	if len(between) > 0 && r.IntN(2) == 0 {
		events[0].Kind = between[r.IntN(len(between))]
	}
	for i := range events {
		events[i].Region = r.IntN(p.Regions)
	}
}

// survives reports whether a cluster survives two events at once. Nothing survives the loss of a majority's disks. And who begins
// without files, and hears nobody whom its configuration doesn't name, can't know that it belongs to others.
func (p *Plan) survives(a, b Event) bool {
	if isRecovery(a.Kind) || isRecovery(b.Kind) {
		return false
	}
	// What loses writes begins when all is well, and is announced by clocks. A region that is put back has to hear the others.
	if first := faultNamed(a.Kind); faultNamed(b.Kind).forgets || first.forgets && (a.Kind == "restored" || b.Kind == "home" || faultNamed(b.Kind).build) {
		return false
	}
	if p.Made == madeRedisCLI || p.Made == madeReplicaOf {
		return !losesDisk(a) && !losesDisk(b)
	}
	// Of several shards each has three copies, however many nodes there are.
	return p.Nodes > 3 && p.Shards == 0 && !p.Cluster || !losesDisk(a) || !losesDisk(b)
}

// losesDisk reports whether a node may have to begin again without its files.
func losesDisk(e Event) bool { return e.Kind == "wipe" || e.Kind == "empty" || e.Kind == "damage" }

// has reports whether the plan has such a fault.
func (p *Plan) has(such func(kind string, f fault) bool) bool {
	return slices.ContainsFunc(p.Faults, func(f Fault) bool {
		return slices.ContainsFunc(f.Events, func(e Event) bool { return such(e.Kind, faultNamed(e.Kind)) })
	})
}

// machines returns how many nodes there are with those that don't belong to the cluster.
func (p *Plan) machines() int {
	if p.has(func(kind string, _ fault) bool { return kind == "member" }) {
		return p.Nodes + 1
	}
	return p.Nodes
}

func (p *Plan) mode() string {
	switch {
	case p.Cluster:
		return "cluster"
	case p.Active != "":
		return fmt.Sprint(p.Regions, " regions that write, ", p.Active)
	case p.Regions > 1:
		return fmt.Sprint(p.Regions, " regions")
	case p.Shards > 1:
		return fmt.Sprint("plain with ", p.Shards, " groups")
	}
	return "plain"
}

func (p *Plan) String() string {
	extras := ""
	if p.Delay != 0 {
		extras = fmt.Sprintf(", %v delay", p.Delay)
	}
	if p.CrossSlot {
		extras += ", cross-slot"
	}
	if p.Moving {
		extras += ", and slots that move all the time"
	}
	return fmt.Sprintf("seed %d, %s, %d nodes, %s, made by %s, %v, %d faults%s", p.Seed, p.Workload, p.Nodes, p.mode(), p.Made, p.Time, len(p.Faults), extras)
}

func readPlan(path string) (p Plan, err error) {
	text, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(text, &p)
	}
	return p, err
}

func (p *Plan) write(path string) error {
	text, err := json.MarshalIndent(p, "", " ")
	if err != nil {
		return err
	}
	return os.WriteFile(path, append(text, '\n'), 0o644)
}
