package store

import (
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// answeringLink is an owned link whose peer b reports an empty log once it is up. No other answers.
type answeringLink struct {
	owned
	up *atomic.Bool
}

func (l answeringLink) AskStatus(id raft.ServerID, _ raft.ServerAddress, _ time.Duration, answer func(Status, error)) {
	if id != "b" || !l.up.Load() {
		answer(Status{}, ErrNoQuorum)
		return
	}
	answer(Status{}, nil)
}

// outlastCalls lets the calls that closed replicas leave unanswered time out before a synctest bubble
// ends. An in-memory transport, unlike a real one, does not fail them. Call it before opening replicas.
func outlastCalls(t *testing.T) { t.Cleanup(func() { time.Sleep(time.Hour) }) }

// TestCampaignAfterRestart checks that a restarted group elects a leader as soon as a majority is
// up, without waiting for the election timeout, which is too long to expire here.
func TestCampaignAfterRestart(t *testing.T) {
	for _, c := range []struct {
		members string
		term    uint64
		late    bool // b is up only after a while.
		elects  bool
	}{
		{"a b", 2, false, true},
		{"a b", 2, true, true},
		{"a b c", 2, false, true},
		{"a b c", 2, true, true},
		{"a b c d", 2, false, false},
		{"a b", 1, false, false}, // The group is being founded.
	} {
		synctest.Test(t, func(t *testing.T) {
			outlastCalls(t)
			_, a := raft.NewInmemTransport("host-a")
			_, b := raft.NewInmemTransport("host-b")
			_, self := raft.NewInmemTransport("")
			b.Connect("host-a", a)
			self.Connect("host-a", a)
			restarted := func(o *ReplicaOptions) {
				o.Timeout = time.Hour
				config := raft.DefaultConfig()
				config.LocalID, config.Logger = raft.ServerID(o.NodeID), hclog.NewNullLogger()
				must(t, raft.BootstrapCluster(config, o.Files.Log, o.Files.Stable, o.Files.Snapshots, o.Transport, voters(c.members)))
				must(t, o.Files.Stable.SetUint64([]byte("CurrentTerm"), c.term))
			}
			openReplica(t, "b", lonely{b}, restarted)
			link := answeringLink{owned{lonely{a}, self}, &atomic.Bool{}}
			start := func() { a.Connect("host-b", b); link.up.Store(true) }
			if !c.late {
				start()
			}
			first := openReplica(t, "a", link, restarted)
			time.Sleep(time.Second)
			start()
			if time.Sleep(time.Second); (first.Serving() != 0) != c.elects || !c.elects && first.Status().Term != c.term {
				t.Errorf("%+v: it is in term %d, and serves in term %d", c, first.Status().Term, first.Serving())
			}
		})
	}
}

// slowStable is a stable store whose writes take a fixed time.
type slowStable struct {
	raft.StableStore
	write time.Duration
}

func (s slowStable) Set(key, value []byte) error {
	time.Sleep(s.write)
	return s.StableStore.Set(key, value)
}

// TestElectionOnSlowDisks restarts a group whose elections take longer than the usual timeout.
func TestElectionOnSlowDisks(t *testing.T) {
	for _, write := range []time.Duration{200 * time.Millisecond, time.Second} {
		synctest.Test(t, func(t *testing.T) {
			outlastCalls(t)
			names := []string{"a", "b", "c"}
			links := map[string]*raft.InmemTransport{}
			for _, name := range names {
				_, links[name] = raft.NewInmemTransportWithTimeout(raft.ServerAddress("host-"+name), time.Minute)
			}
			var replicas []*Replica
			for _, name := range names {
				_, self := raft.NewInmemTransportWithTimeout("", time.Minute)
				self.Connect(links[name].LocalAddr(), links[name])
				for _, other := range links {
					links[name].Connect(other.LocalAddr(), other)
				}
				replicas = append(replicas, openReplica(t, name, owned{lonely{links[name]}, self}, func(o *ReplicaOptions) {
					o.Timeout, o.Silence = 300*time.Millisecond, func() time.Duration { return time.Minute }
					config := raft.DefaultConfig()
					config.LocalID, config.Logger = raft.ServerID(o.NodeID), hclog.NewNullLogger()
					must(t, raft.BootstrapCluster(config, o.Files.Log, o.Files.Stable, o.Files.Snapshots, o.Transport, voters("a b c")))
					must(t, o.Files.Stable.SetUint64([]byte("CurrentTerm"), 7))
					o.Files.Stable = slowStable{o.Files.Stable, write}
				}))
			}
			for began := time.Now(); !slices.ContainsFunc(replicas, func(r *Replica) bool { return r.Serving() != 0 }); time.Sleep(write) {
				if time.Since(began) > 100*write {
					t.Fatalf("with writes of %v, there is no leader in term %d", write, replicas[0].Status().Term)
				}
			}
		})
	}
}

// upLink is an owned link to peers that report one entry once they are up.
type upLink struct {
	owned
	isUp func(raft.ServerID) bool
}

func (l upLink) AskStatus(id raft.ServerID, _ raft.ServerAddress, _ time.Duration, answer func(Status, error)) {
	if !l.isUp(id) {
		answer(Status{}, ErrNoQuorum)
		return
	}
	answer(Status{LastIndex: 1}, nil)
}

// slowGroup returns a function that restarts the replica a, b or c in term 7, on a disk whose writes
// take the given time.
func slowGroup(t *testing.T, write time.Duration, isUp func(raft.ServerID) bool) (start func(name string) *Replica) {
	links := map[string]*raft.InmemTransport{}
	for _, name := range []string{"a", "b", "c"} {
		_, links[name] = raft.NewInmemTransportWithTimeout(raft.ServerAddress("host-"+name), time.Minute)
	}
	return func(name string) *Replica {
		_, self := raft.NewInmemTransportWithTimeout("", time.Minute)
		self.Connect(links[name].LocalAddr(), links[name])
		for _, other := range links {
			links[name].Connect(other.LocalAddr(), other)
		}
		return openReplica(t, name, upLink{owned{lonely{links[name]}, self}, isUp}, func(o *ReplicaOptions) {
			o.Timeout, o.Silence = 300*time.Millisecond, func() time.Duration { return time.Minute }
			config := raft.DefaultConfig()
			config.LocalID, config.Logger = raft.ServerID(o.NodeID), hclog.NewNullLogger()
			must(t, raft.BootstrapCluster(config, o.Files.Log, o.Files.Stable, o.Files.Snapshots, o.Transport, voters("a b c")))
			must(t, o.Files.Stable.SetUint64([]byte(keyTerm), 7))
			o.Files.Stable, o.Files.writeTime = slowStable{o.Files.Stable, write}, write
		})
	}
}

// TestLateVoterJoinsElection starts the best candidate while the others are electing another one on slow
// disks. It must not compete, and the election must wait for at most two writes.
func TestLateVoterJoinsElection(t *testing.T) {
	const write = 200 * time.Millisecond
	for late := write / 4; late < 2*write; late += write / 4 {
		synctest.Test(t, func(t *testing.T) {
			outlastCalls(t)
			began := time.Now()
			start := slowGroup(t, write, func(id raft.ServerID) bool { return id != "a" || time.Since(began) >= late })
			c, b := start("c"), start("b")
			time.Sleep(late)
			a := start("a")
			if time.Sleep(5*write/2 - late); b.Serving() != 8 {
				t.Errorf("a starts after %v: b is not elected in time", late)
			}
			time.Sleep(time.Minute)
			for _, r := range []*Replica{a, b, c} {
				v, _, err := readVote(r.files.Stable)
				// The winner's first entry can overtake its request to the late voter, which then
				// needs no vote.
				overtaken := r == a && v.cand == nil && r.Status().Term == 8
				if err != nil || !overtaken && (v.term != 8 || !strings.Contains(string(v.cand), "host-b")) {
					t.Errorf("a starts after %v: %s has stored a vote for %q in term %d: %v", late, r.id, v.cand, v.term, err)
				}
			}
		})
	}
}

// TestTermsAreStoredTogether restarts a group on slow disks. Its election must take the time of one write.
// A pre-vote request must store no term once there is a leader.
func TestTermsAreStoredTogether(t *testing.T) {
	const write = 200 * time.Millisecond
	synctest.Test(t, func(t *testing.T) {
		outlastCalls(t)
		start := slowGroup(t, write, func(raft.ServerID) bool { return true })
		c, b, a := start("c"), start("b"), start("a")
		if time.Sleep(3 * write / 2); a.Serving() != 8 {
			t.Fatal("a is not elected in time")
		}
		if others, _ := c.voters(); c.wouldWin(8, others, true) {
			t.Error("c would replace the leader")
		}
		time.Sleep(time.Minute)
		for _, r := range []*Replica{a, b, c} {
			if term, _, err := readTerm(r.files.Stable); err != nil || term != 8 {
				t.Errorf("%s has stored term %d: %v", r.id, term, err)
			}
		}
	})
}

// TestExpectedTermPreventsSecondVote restarts a replica that has voted in a term that it had stored ahead.
func TestExpectedTermPreventsSecondVote(t *testing.T) {
	disk := raft.NewInmemStore()
	must(t, writeTerm(disk, 7))
	s := &voteStore{StableStore: disk}
	must(t, s.loadLocked())
	var writes sync.WaitGroup
	s.storeAhead(8, &writes)
	writes.Wait()
	if term, err := s.GetUint64([]byte(keyTerm)); err != nil || term != 7 {
		t.Errorf("the library finds term %d: %v", term, err)
	}
	must(t, s.SetUint64([]byte(keyTerm), 8))
	must(t, s.SetUint64([]byte(keyVoteTerm), 8))
	must(t, s.Set([]byte(keyVoteCand), []byte("b")))

	s = &voteStore{StableStore: disk}
	must(t, s.loadLocked())
	if s.term != 8 || s.last.term != 8 || string(s.last.cand) != unknownCandidate {
		t.Errorf("it restarts in term %d, with a vote for %q in term %d", s.term, s.last.cand, s.last.term)
	}
}
