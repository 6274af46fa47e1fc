package host

import (
	"context"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorate/quorate/manager/cluster"
	"github.com/quorate/quorate/manager/jobs"
	"github.com/quorate/quorate/manager/servers"
	"github.com/quorate/quorate/manager/shards"
	"github.com/quorate/quorate/manager/state"
)

// Report is how a machine is, as it says itself.
type Report struct {
	Machine  int    `json:"machine"`
	Version  string `json:"version"`
	Format   int    `json:"format"`   // of the state, as far as it knows them
	Dir      string `json:"dir"`      // of its manager
	Revision int64  `json:"revision"` // of the state that it works by
	// Platform is empty if the manager is of a release before 0.7.0.
	Platform Platform `json:"platform,omitzero"`
	// Generation is that of the state; 0 also while only this machine knows a new one.
	Generation int64 `json:"generation,omitempty"`
	// Memory and Cores are what the machine has for databases; 0: its manager doesn't say it.
	Memory   int64                          `json:"memory,omitempty"`
	Cores    int                            `json:"cores,omitempty"`
	Free     int64                          `json:"free"`     // bytes of memory
	Up       int64                          `json:"up"`       // seconds since the manager began
	Newest   string                         `json:"newest"`   // release that the manager has brought
	Releases []string                       `json:"releases"` // that servers can run
	Seats    map[int]cluster.MachineAddress `json:"seats"`    // where machines are
	Trust    Trust                          `json:"trust"`
	// CertificateEnds is when the machine's own does; zero: it has none, or doesn't say it.
	CertificateEnds time.Time        `json:"certificate_ends,omitzero"`
	Told            int64            `json:"told,omitempty"` // up to which revision databases know their users, if the manager here leads
	Servers         []servers.Status `json:"servers"`
	// Jobs are those that run on the machine, by their actions' IDs.
	Jobs map[string]jobs.Status `json:"jobs,omitempty"`
	// JobKinds are the kinds of jobs that its manager can run. Earlier releases do not report them.
	JobKinds []state.ActionKind `json:"job_kinds,omitempty"`
	// Members has figures of the databases here, by the server's name, if they were asked for.
	Members map[string]*Figures `json:"members,omitempty"`
}

// Figures are how a member is.
type Figures struct {
	Info map[string]string `json:"info"`
	// Shards is how the whole database is, if this is its primary, a shard has no primary, or the
	// primary is still an adopted server's node.
	Shards *shards.Layout `json:"shards,omitempty"`
}

// Fields of Figures.Info that aren't of INFO: what the system says of the process.
const (
	VirtualMemory = "process_virtual_memory_bytes"
	OpenFiles     = "process_open_fds"
	MostFiles     = "process_max_fds"
)

// Report describes the machine, with figures if they are wanted: each server has to be asked for them. s is nil if it isn't in a cluster.
func (h *Host) Report(ctx context.Context, s *state.State, machine int, figures bool) *Report {
	r := &Report{Machine: machine, Version: h.Version, Format: state.Format, Dir: h.Dir, Newest: h.Servers.Newest(), Releases: h.Servers.Releases(), Free: FreeMemory(),
		Up: int64(h.Up().Seconds()), Servers: h.Servers.Status(), Trust: h.Trusts(), Platform: OwnPlatform()}
	if own := h.Certificate(); own != nil && own.Leaf != nil {
		r.CertificateEnds = own.Leaf.NotAfter
	}
	if !figures {
		return r
	}
	r.Members = map[string]*Figures{}
	joining := joining(s, machine) // the master of their database is elsewhere
	var mu sync.Mutex
	var wg sync.WaitGroup
	turns := make(chan struct{}, 8)
	for _, one := range r.Servers {
		c := h.Servers.Operator(one.Name)
		if !one.Running || c == nil || !strings.HasPrefix(one.Name, "database-") {
			continue
		}
		wg.Add(1)
		go func() { // ends with its answers, at the latest when ctx does
			defer wg.Done()
			turns <- struct{}{}
			defer func() { <-turns }()
			f, err := measure(ctx, c, joining[one.Name])
			if err != nil {
				return // it is shown as one that doesn't answer
			}
			process(one.PID, f.Info)
			mu.Lock()
			defer mu.Unlock()
			r.Members[one.Name] = f
		}()
	}
	wg.Wait()
	return r
}

// joining returns the servers here of databases that are still taking an adopted server's place.
func joining(s *state.State, machine int) map[string]bool {
	all := map[string]bool{}
	if s == nil {
		return all
	}
	for _, d := range s.Databases {
		if member := d.MemberOn(machine); member != nil && d.Adoption != nil {
			all[state.ServerName(d.ID, member)] = true
		}
	}
	return all
}

// measure asks a server how it is, and its whole database if it leads that or knows it as nobody else does here.
func measure(ctx context.Context, c *redis.Client, all bool) (*Figures, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	f := &Figures{Info: map[string]string{}}
	layout, layoutErr := shards.Ask(ctx, c)
	if all { // INFO takes seconds while a server gets much data
		f.Shards = layout
		return f, layoutErr
	}
	sections := []string{"everything", "totals"} // earlier releases ignore totals
	leaderless := layoutErr == nil && layout.Mode == "plain" && layout.Count() > 0 && !layout.Led()
	if leaderless { // other sections would wait for a primary until the timeout
		sections = []string{"totals"}
	}
	text, err := c.Info(ctx, sections...).Result()
	if err != nil {
		return nil, err
	}
	for l := range strings.Lines(text) {
		if name, v, ok := strings.Cut(strings.TrimSpace(l), ":"); ok && !strings.HasPrefix(name, "cmdstat_") && !strings.HasPrefix(name, "latency_") {
			f.Info[name] = v
		}
	}
	if leaderless || f.Info["role"] == "master" { // in cluster mode that are all of them, and each knows all
		f.Shards = layout
		return f, layoutErr
	}
	return f, nil
}

// Up returns for how long this manager has run.
func (h *Host) Up() time.Duration { return time.Since(h.began) }
