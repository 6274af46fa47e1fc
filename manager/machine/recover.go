package machine

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/manager/control"
	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/manager/servers"
	"github.com/quorate/quorate/manager/shards"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

// A recovery lets a cluster continue after it has permanently lost most of its machines, and a
// database after it has lost most of its members. An operator must request it, because a manager
// cannot tell a destroyed machine from a network partition.
//
//  1. The machine that gets the request writes a new generation of the newest state to its file,
//     and restarts its manager. From then on, the recovery continues even after a crash.
//  2. Its member of the system database becomes a single-node server (manager/servers/recover.go)
//     and receives that state.
//  3. The other machines learn of the new generation and adopt it, including those that return
//     later (generation.go).
//  4. Each database that has lost its majority continues from one member, which becomes a
//     single-node server. It then gets new members as after any other loss.
//
// The new state is not pushed to the other machines, because offline ones must fetch it anyway.

// recovery plans and performs these steps. Its progress is stored in the cluster state.
type recovery struct {
	*core
	servers *servers.Set
	peers   *peers
}

// RecoveryPlan is what a recovery would do.
type RecoveryPlan struct {
	Renews    bool  // The system database has no majority, so a new generation starts.
	Away      []int // The machines that do not respond.
	From      int   // The machine with the newest state.
	Revision  int64
	Databases []DatabaseLoss
	newest    *state.State
}

// DatabaseLoss describes whether a database has lost its majority, and how it would be recovered.
type DatabaseLoss struct {
	Database *state.Database
	Served   bool          // It has a majority and needs no recovery.
	Survivor *state.Member // The member to recover from. Nil if Served, or if none is reachable.
	// Undecided explains why the status is still unknown. Such a database is left alone.
	Undecided string

	entries int64 // The number of log entries that Survivor has.
}

// Needed reports whether there is something to recover.
func (o *RecoveryPlan) Needed() bool {
	return o.Renews || slices.ContainsFunc(o.Databases, func(f DatabaseLoss) bool { return f.Survivor != nil })
}

// planRetryDelay is the pause between attempts to make a plan.
const planRetryDelay = 300 * time.Millisecond

// planTimeout is how long servers get to restart or to detect that they have lost their majority.
const planTimeout = 25 * time.Second

// Plan implements [Recoverer.Plan].
func (rc *recovery) Plan(ctx context.Context) (*RecoveryPlan, error) {
	if s := rc.stored(); s != nil && s.Recovery != nil {
		return nil, &state.Problem{Code: "already_recovering", Text: "a cluster recovery is already in progress", Busy: true}
	}
	for began := time.Now(); ; retry.Sleep(rc.ctx, planRetryDelay) {
		last := time.Since(began) > planTimeout
		o, err := rc.look(ctx, last)
		if err != nil || last {
			return o, err
		}
		if !slices.ContainsFunc(o.Databases, func(f DatabaseLoss) bool { return f.Undecided != "" }) {
			return o, nil
		}
		if err := cmp.Or(ctx.Err(), rc.ctx.Err()); err != nil {
			return nil, err
		}
	}
}

// look makes one attempt at a plan. If last is set, a database without a leader counts as lost.
func (rc *recovery) look(ctx context.Context, last bool) (*RecoveryPlan, error) {
	s := rc.stored()
	if s == nil {
		return nil, &state.Problem{Code: "node_not_in_cluster", Text: "this machine is not in a cluster", Busy: true}
	}
	o := &RecoveryPlan{From: rc.Machine(), newest: s}
	reports := rc.peers.Look(ctx, false)
	for id := range s.Machines {
		if reports[id] == nil {
			o.Away = append(o.Away, id)
		}
	}
	slices.Sort(o.Away)
	own := rc.lossOf(ctx, s.Databases[state.System], reports, last)
	if own.Undecided != "" && !last {
		o.Databases = []DatabaseLoss{own}
		return o, nil
	}
	if o.Renews = !own.Served; o.Renews {
		newer, err := rc.peers.newest(ctx, s, rc.Machine())
		if err != nil {
			return nil, err
		}
		if newer != nil {
			if newer.Cluster.Generation > s.Cluster.Generation {
				return nil, &state.Problem{Code: "already_recovered", Text: "another machine has already recovered the cluster; this machine will rejoin it shortly", Busy: true}
			}
			o.newest = newer
			for id, r := range reports {
				if r.Revision == newer.Revision {
					o.From = id
				}
			}
		}
	}
	o.Revision = o.newest.Revision
	ids := o.newest.DatabaseIDs()
	o.Databases = make([]DatabaseLoss, len(ids))
	var wg sync.WaitGroup
	turns := make(chan struct{}, 8)
	for i, id := range ids {
		wg.Go(func() { // Ends with the responses or with ctx.
			turns <- struct{}{}
			defer func() { <-turns }()
			o.Databases[i] = rc.lossOf(ctx, o.newest.Databases[id], reports, last)
		})
	}
	wg.Wait()
	return o, ctx.Err()
}

// lossOf asks a database's members whether it has a majority. A member may be running although its
// manager does not respond, and the other members know that.
func (rc *recovery) lossOf(ctx context.Context, d *state.Database, reports map[int]*Report, last bool) DatabaseLoss {
	f := DatabaseLoss{Database: d}
	if d.Status == state.Pending || d.Status == state.Failed || d.Status == state.Deleting {
		// It has no data worth recovering.
		f.Served = true
		return f
	}
	s := rc.State()
	for _, member := range d.Members {
		r := reports[member.Machine]
		if r == nil || !slices.ContainsFunc(r.Servers, func(one servers.Status) bool { return one.Name == serverName(d.ID, member) }) {
			continue // Its machine is down, or its directory is gone.
		}
		if member.Recover != 0 && d.ID != state.System { // Its recovery is in progress.
			f.Served = true
			return f
		}
		texts, err := rc.peers.Command(ctx, s, d, member, 0, [][]any{{"CLUSTER", "STATE"}, {"INFO", "quorate"}})
		now := &shards.Layout{}
		if err == nil {
			now, err = shards.Parse(texts[0])
		}
		switch {
		case err != nil:
			f.Undecided = fmt.Sprintf("its replica on node %d is not responding: %v", member.Machine, err)
		case now.Led():
			return DatabaseLoss{Database: d, Served: true}
		case !now.Lost():
			f.Undecided = "its replicas are electing a primary"
		case member.Joined: // Other members may never have had all the data.
			if entries := countEntries(texts[1]); f.Survivor == nil || entries > f.entries {
				f.Survivor, f.entries = member, entries
			}
		}
	}
	if last && f.Survivor != nil {
		f.Undecided = ""
	}
	if f.Undecided != "" {
		f.Survivor = nil
	}
	return f
}

// countEntries sums the last log indexes of all shards in a member's INFO. The member with the
// higher sum is more up to date.
func countEntries(info string) (all int64) {
	for line := range strings.Lines(info) {
		if !strings.HasPrefix(line, "group") {
			continue
		}
		for field := range strings.SplitSeq(line, ",") {
			if last, ok := strings.CutPrefix(field, "last="); ok {
				n, _ := strconv.ParseInt(last, 10, 64) // The server writes a valid number.
				all += n
			}
		}
	}
	return all
}

// Recover implements [Recoverer.Recover].
func (rc *recovery) Recover(ctx context.Context, who string) (*RecoveryPlan, error) {
	o, err := rc.Plan(ctx)
	if err != nil {
		return nil, err
	}
	if !o.Needed() {
		return nil, state.Invalid("nothing_to_recover", "there is nothing to recover: the cluster has a majority of its machines, and each database either has a majority of its replicas or no reachable replica to recover from")
	}
	now := time.Now()
	if !o.Renews {
		_, err := rc.Change(ctx, who, func(s *state.State) ([]system.Event, error) { return o.abandon(s, now), nil })
		return o, err
	}
	s := o.newest.Clone()
	own := s.Databases[state.System].MemberOn(rc.Machine())
	how := state.Recovery{Who: who, Text: o.text(rc.Machine())}
	s.Renew(rc.Machine(), own != nil && own.Joined && rc.servers.Has(serverName(state.System, own)), how, now)
	o.abandon(s, now)
	s.NoteActions(o.newest, who, now)
	if err := rc.beginGeneration(s); err != nil {
		return nil, err
	}
	rc.opt.Log.Warn("recovering the cluster without a majority of its machines", "generation", s.Cluster.Generation, "revision", o.Revision, "of node", o.From, "without", o.Away)
	return o, nil
}

// beginGeneration saves the first state of a new generation and requests a restart.
func (rc *recovery) beginGeneration(s *state.State) error {
	if err := rc.cluster.Load().Replace(s); err != nil {
		return fmt.Errorf("write the state of the new generation: %w", err)
	}
	rc.requestRestart()
	return nil
}

// abandon marks the databases that have lost their majority to continue from their survivors.
func (o *RecoveryPlan) abandon(s *state.State, now time.Time) (happened []system.Event) {
	for _, f := range o.Databases {
		d := s.Databases[f.Database.ID]
		if f.Survivor == nil || d == nil {
			continue
		}
		if member := d.MemberOn(f.Survivor.Machine); member != nil && member.ID == f.Survivor.ID {
			d.GoOnFrom(member, now)
			happened = append(happened, system.Event{Type: events.RecoveryStarted, Database: d.ID, Machine: member.Machine, Text: fmt.Sprintf("recovering %s from the replica on node %d", d.Wanted.Name, member.Machine)})
		}
	}
	return happened
}

func (o *RecoveryPlan) text(machine int) string {
	var away, lost []string
	for _, id := range o.Away {
		away = append(away, fmt.Sprint("node ", id))
	}
	for _, f := range o.Databases {
		if !f.Served && f.Survivor == nil {
			lost = append(lost, f.Database.Wanted.Name)
		}
	}
	text := fmt.Sprintf("node %d recovered the cluster without %s, using state revision %d from node %d", machine, strings.Join(away, " and "), o.Revision, o.From)
	if len(lost) > 0 {
		text += "; no remaining machine has the data of " + strings.Join(lost, ", ")
	}
	return text
}

// beginEmpty recreates the system database if the local member cannot be recovered, because its
// data is damaged or missing. The state survives in the local file, and only the cluster log is
// lost.
func (rc *recovery) beginEmpty() {
	s := rc.stored()
	if s.Recovery == nil {
		return
	}
	name := serverName(state.System, s.Databases[state.System].MemberOn(rc.Machine()))
	i := slices.IndexFunc(rc.servers.Status(), func(one servers.Status) bool {
		return one.Name == name && one.Recovery != nil && one.Recovery.Order == s.Cluster.Generation && one.Recovery.Problem != ""
	})
	if i < 0 {
		return
	}
	s = s.Clone()
	how := *s.Recovery
	how.Text += "; the earlier cluster log was lost"
	s.Renew(rc.Machine(), false, how, time.Now())
	if err := rc.beginGeneration(s); err != nil {
		rc.opt.Log.Error("cannot reinitialize the system database", "reason", err)
	}
}

// conclude records the outcome of a database's recovery once its survivor can run alone. It reports
// whether a recovery was in progress.
func (rc *recovery) conclude(ctx context.Context, d *state.Database) (bool, error) {
	i := slices.IndexFunc(d.Members, func(member *state.Member) bool { return member.Recover != 0 })
	if i < 0 {
		return false, nil
	}
	member := d.Members[i]
	r := rc.peers.Look(ctx, false)[member.Machine]
	if r == nil {
		return true, control.Later(fmt.Sprintf("waiting to recover from the replica on node %d, which is unreachable", member.Machine))
	}
	at := slices.IndexFunc(r.Servers, func(one servers.Status) bool {
		return one.Name == serverName(d.ID, member) && one.Recovery != nil && one.Recovery.Order >= member.Recover
	})
	if at < 0 {
		return true, control.Later(fmt.Sprintf("node %d is preparing its replica for recovery", member.Machine))
	}
	text, severity := describeRecovery(r.Servers[at].Recovery, member.Machine)
	_, err := rc.Change(ctx, "", func(s *state.State) ([]system.Event, error) {
		then := s.Databases[d.ID]
		if then == nil || then.Loss == nil {
			return nil, nil
		}
		same := then.MemberOn(member.Machine)
		if same == nil || same.Recover != member.Recover {
			return nil, nil
		}
		same.Recover, then.Loss.Text, then.Reason = 0, text, ""
		if then.Status == state.Recovering {
			then.Status = state.Active // New members are added when machines have capacity.
		}
		return []system.Event{{Type: events.DatabaseRecovered, Severity: severity, Database: d.ID, Machine: member.Machine, Text: d.Wanted.Name + " " + text}}, nil
	})
	return true, err
}

// describeRecovery returns the text and severity of the event for a finished recovery.
func describeRecovery(r *servers.Recovery, machine int) (text, severity string) {
	switch {
	case r.Problem != "":
		return fmt.Sprintf("cannot be recovered from the replica on node %d: %s", machine, r.Problem), "ERROR"
	case r.Whole:
		return fmt.Sprintf("was recovered from the replica on node %d with no data loss", machine), "INFO"
	}
	text = fmt.Sprintf("was recovered from the replica on node %d", machine)
	if !r.Written.IsZero() {
		text += fmt.Sprintf(" (keys: %d). Writes after %s may have been lost", r.Keys, r.Written.UTC().Format("2006-01-02 15:04:05 UTC"))
	} else {
		text += ". Recent writes may have been lost"
	}
	for _, slots := range r.Lost {
		text += fmt.Sprintf(". All keys in slots %d-%d were lost", slots.First, slots.Last)
	}
	return text, "WARNING"
}
