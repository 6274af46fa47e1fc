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

// This file builds the report for which managers poll each other. They use it to detect failed
// machines, to follow upgrades and jobs, and to show the cluster's status. A member is one server
// process of a database. In an adoption, new members join a manually started server, to turn it
// into a managed database.

// Report is the status that a machine reports about itself.
type Report struct {
	Machine  int    `json:"machine"`
	Version  string `json:"version"`
	Format   int    `json:"format"`   // the newest state format that it supports
	Dir      string `json:"dir"`      // the manager's directory
	Revision int64  `json:"revision"` // the state revision that it has applied
	// Platform is empty if the manager is of a release before 0.7.0.
	Platform Platform `json:"platform,omitzero"`
	// Generation is the state's generation, or 0 while only this machine knows a new one.
	Generation int64 `json:"generation,omitempty"`
	// Memory and Cores are the resources for databases, or 0 if the manager does not report them.
	Memory   int64                          `json:"memory,omitempty"`
	Cores    int                            `json:"cores,omitempty"`
	Free     int64                          `json:"free"`     // bytes of memory
	Up       int64                          `json:"up"`       // the manager's uptime in seconds
	Newest   string                         `json:"newest"`   // the manager's own release
	Releases []string                       `json:"releases"` // those that servers can run
	Seats    map[int]cluster.MachineAddress `json:"seats"`    // known addresses, by machine ID
	Trust    Trust                          `json:"trust"`
	// CertificateEnds is when the machine's certificate expires, or zero if unknown.
	CertificateEnds time.Time `json:"certificate_ends,omitzero"`
	// Told is the state revision up to which the databases have received their users. Only the
	// leading manager sets it.
	Told    int64            `json:"told,omitempty"`
	Servers []servers.Status `json:"servers"`
	// Jobs holds the status of the machine's jobs, by action ID.
	Jobs map[string]jobs.Status `json:"jobs,omitempty"`
	// JobKinds are the kinds of jobs that its manager can run. Earlier releases do not report them.
	JobKinds []state.ActionKind `json:"job_kinds,omitempty"`
	// Members holds the metrics of the local database servers by name, if requested.
	Members map[string]*Figures `json:"members,omitempty"`
}

// Figures holds the metrics of one database member.
type Figures struct {
	Info map[string]string `json:"info"`
	// Shards is the layout of the whole database. It is set if this member is the primary, a shard
	// has no primary, or the primary is still an adopted server's node.
	Shards *shards.Layout `json:"shards,omitempty"`
}

// Additional fields of Figures.Info, which come from the operating system instead of INFO.
const (
	VirtualMemory = "process_virtual_memory_bytes"
	OpenFiles     = "process_open_fds"
	MostFiles     = "process_max_fds"
)

// Report describes the machine. If figures is set, it also queries every database server for its
// metrics. s is nil if the machine is not in a cluster.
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
	joining := joining(s, machine) // their primary may be outside the cluster
	var mu sync.Mutex
	var wg sync.WaitGroup
	turns := make(chan struct{}, 8)
	for _, one := range r.Servers {
		c := h.Servers.Operator(one.Name)
		if !one.Running || c == nil || !strings.HasPrefix(one.Name, "database-") {
			continue
		}
		wg.Add(1)
		go func() { // ends with the replies or with ctx
			defer wg.Done()
			turns <- struct{}{}
			defer func() { <-turns }()
			f, err := measure(ctx, c, joining[one.Name])
			if err != nil {
				return // a missing entry marks the server as unresponsive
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

// joining returns the names of the local servers whose databases are still being adopted.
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

// measure reads a server's INFO and, where Figures.Shards requires it, the database's layout. If
// all is set, as during an adoption, it reads only the layout.
func measure(ctx context.Context, c *redis.Client, all bool) (*Figures, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	f := &Figures{Info: map[string]string{}}
	layout, layoutErr := shards.Ask(ctx, c)
	if all { // INFO takes seconds while a server receives a lot of data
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
	// In cluster mode, every member reports this role and knows the whole layout.
	if leaderless || f.Info["role"] == "master" {
		f.Shards = layout
		return f, layoutErr
	}
	return f, nil
}

// Up returns the manager's uptime.
func (h *Host) Up() time.Duration { return time.Since(h.began) }
