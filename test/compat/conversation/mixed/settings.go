package mixed

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"

	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/rules"
)

// This file draws the configuration of the servers, and limits the programs to what it supports.
//
// Half of the seeds change nothing, because most users run the defaults. Drawing each setting
// independently would be simpler, but with so many of them, hardly any run would have all defaults.

// Settings is how the servers of a run differ from the defaults. The zero value changes nothing.
type Settings struct {
	Directives []string    // Command-line options.
	Knobs      []string    // See package knob.
	Level      rules.Level // The highest feature level that the servers may use, or 0 for the newest.
}

// overrides are the directives that a seed may draw, each with its reason.
var overrides = []struct {
	name, value string
	cluster     bool // It has an effect only in cluster mode.
	percent     int  // Of the seeds that change anything.
}{
	// Users who rely on the log alone turn the RDB file off.
	{"save", "", false, 30},
	// Applications that depend on the order between keys choose it. It cuts pipelines differently.
	{"quorate-pipeline-order", "strict", false, 30},
	// Reads then take another path, which relies on time.
	{"quorate-read-lease", "200", false, 30},
	// By default, no run lasts until the first comparison, which must not raise a false alarm.
	{"quorate-compare-every", "20", false, 30},
	// Without it, cluster mode has no cross-shard transactions.
	{crossSlot, "yes", true, 70},
	// Without it, reads after READONLY may be arbitrarily stale, so little about them can be
	// checked.
	{replicaReads, "linearizable", true, 70},
}

const (
	crossSlot    = "quorate-cross-slot"
	replicaReads = "quorate-replica-reads"
)

// DrawSettings returns the settings for servers in plain mode or in cluster mode.
func DrawSettings(r *rand.Rand, cluster bool) (s Settings) {
	if r.IntN(2) == 0 {
		return s
	}
	// Lowered limits let small values take the paths of large ones, which would be too slow to
	// test.
	s.Knobs = knob.Draw(r.IntN)
	for _, o := range overrides {
		if r.IntN(100) < o.percent && (cluster || !o.cluster) {
			s.Set(o.name, o.value)
		}
	}
	// Operators hold the level during an upgrade, so that they can roll back.
	if r.IntN(3) == 0 {
		s.Level = rules.Newest - pick[rules.Level](r, 1, 2, 3)
	}
	return s
}

// Default reports whether the settings change nothing.
func (s Settings) Default() bool { return len(s.Directives)+len(s.Knobs) == 0 && s.Level == 0 }

// Set adds a directive. It replaces any earlier value.
func (s *Settings) Set(name, value string) { s.Directives = append(s.Directives, "--"+name, value) }

// Sets reports whether the settings contain a directive.
func (s Settings) Sets(name string) bool { return slices.Contains(s.Directives, "--"+name) }

// Has reports whether a rule holds on the servers.
func (s Settings) Has(rule rules.Level) bool { return s.Level == 0 || s.Level.Has(rule) }

func (s Settings) String() string {
	return "directives " + strconv.Quote(strings.Join(s.Directives, " ")) + ", level " + strconv.Itoa(int(s.Level)) +
		", " + knob.Env + "=" + strings.Join(s.Knobs, ",")
}

// Deployment describes the servers of a run.
type Deployment struct {
	Settings
	Sharded  bool // They have several shards at some time.
	Migrates bool // Slots move between the shards.
	Cluster  bool
	Replicas bool // All nodes but the first are read-only replicas.
	Regions  bool
	Distant  bool // One node is far from the others.
}

// Limit returns the part of the features that the deployment supports.
func (d Deployment) Limit(f Features) Features {
	f.Level, f.Replicas, f.NoSwaps = d.Level, d.Replicas, d.Regions
	f.DefaultDB = !d.Cluster || !d.Sets(crossSlot) // Otherwise, the run covers cluster-databases too.
	if d.Cluster {
		f.OneSlot = !d.Sets(crossSlot)
		f.AllKeys, f.SizeInCounters, f.NoKeyless = false, false, true // These concern one node; see CheckNode.
		f.Cached = f.Cached && !d.Migrates                            // As in Redis Cluster, scripts do not follow slots to another node.
		f.Tracking = f.Tracking && f.OneSlot                          // Documented: it rules out cross-shard commands.
	}
	f.SizeInCounters = f.SizeInCounters && d.Sharded
	for _, needs := range []struct {
		feature *bool
		rule    rules.Level
		applies bool
	}{
		{&f.Fence, rules.Leases, true},
		{&f.Documents, max(rules.Search, rules.Captures, rules.TimeSeries), true},
		{&f.Scripts, rules.ScriptSlots, d.Cluster && !f.OneSlot},
		{&f.Undeclared, rules.QuietEffects, d.Regions && d.Sharded},
		{&f.Forgeries, rules.TypedResults, true},
		{&f.Links, rules.StandaloneSeries, true},
		{&f.OneShard, rules.StandaloneSeries, true},
		{&f.AllKeys, rules.AllKeysLock, d.Sharded},
		{&f.SizeInCounters, rules.AllKeysLock, true},
	} {
		*needs.feature = *needs.feature && (d.Has(needs.rule) || !needs.applies)
	}
	return f
}

// Required returns the options without which a server or its oracle cannot run so many programs.
func (f Features) Required(programs int, cluster bool) (args []string) {
	databases := strconv.Itoa(Databases(programs))
	if f.AllKeys { // A program that flushes needs databases of its own.
		args = append(args, "--databases", databases)
	}
	if cluster && !f.DefaultDB { // By default, a cluster has only database 0.
		args = append(args, "--cluster-databases", "2")
	}
	if f.Level != 0 {
		args = append(args, "--quorate-feature-level", strconv.Itoa(int(f.Level)))
	}
	return args
}

// Describe tells a server about its deployment.
func (d Deployment) Describe(s *Server) {
	s.Sharded, s.Cluster, s.Replicas, s.Distant = d.Sharded, d.Cluster, d.Replicas, d.Distant
	s.StaleReplicas, s.SmallBacklog = d.Cluster && !d.Sets(replicaReads), knob.CaptureBacklog.In(d.Knobs)
}
