package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"sync"
	"time"

	"github.com/quorate/quorate/test/harness"
)

// -profile writes where the processor time of this server's nodes goes during any measurement. As default.pgo, beside main.go, it has the
// compiler spend its effort where that pays.

// profiler collects profiles of nodes until somebody stops them. nil does nothing. Safe for concurrent use.
type profiler struct {
	file string
	stop context.CancelFunc
	ctx  context.Context
	wg   sync.WaitGroup

	mu    sync.Mutex
	parts []string
	err   error
}

// profiledFor is how much one part covers.
const profiledFor = 2 * time.Second

// newProfiler returns nil without a file.
func newProfiler(file string) *profiler {
	if file == "" {
		return nil
	}
	p := &profiler{file: file}
	p.ctx, p.stop = context.WithCancel(context.Background())
	return p
}

// isQuorate reports whether the options start Quorate. The peers cannot be profiled.
func isQuorate(o harness.Options) bool {
	_, ours := o.Kind.(harness.Quorate)
	return ours || o.Kind == nil
}

// prepare has the nodes that these options start show profiles.
func (p *profiler) prepare(o *harness.Options) error {
	if p == nil || !isQuorate(*o) {
		return nil
	}
	nodes := o.Nodes
	if nodes == 0 {
		nodes = 3
	}
	base, err := harness.PagesBase(nodes)
	o.PortBase, o.Args = base, append(slices.Clone(o.Args), harness.PagesArg...)
	return err
}

// watch profiles the nodes of a cluster from now on.
func (p *profiler) watch(c *harness.Cluster) {
	if p == nil {
		return
	}
	for i := range c.Len() {
		p.wg.Go(func() { // ends with rest, or with the first error
			for p.ctx.Err() == nil {
				if err := p.take(c.PagesAddr(i)); err != nil {
					p.mu.Lock()
					p.err = errors.Join(p.err, err)
					p.mu.Unlock()
					return
				}
			}
		})
	}
}

// take stores one part.
func (p *profiler) take(address string) error {
	url := fmt.Sprintf("http://%s/debug/pprof/profile?seconds=%d", address, int(profiledFor.Seconds()))
	req, err := http.NewRequestWithContext(context.WithoutCancel(p.ctx), http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	r, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer r.Body.Close()
	if r.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", url, r.Status)
	}
	f, err := os.CreateTemp("", "profile")
	if err != nil {
		return err
	}
	p.mu.Lock()
	p.parts = append(p.parts, f.Name())
	p.mu.Unlock()
	_, err = io.Copy(f, r.Body)
	return errors.Join(err, f.Close())
}

// rest ends all profiles, as the nodes are about to stop.
func (p *profiler) rest() {
	if p == nil {
		return
	}
	p.stop()
	p.wg.Wait()
}

// close writes all parts into the file.
func (p *profiler) close() error {
	if p == nil {
		return nil
	}
	p.rest()
	defer func() {
		for _, part := range p.parts {
			_ = os.Remove(part) // in the system's directory for such files
		}
	}()
	if p.err != nil || len(p.parts) == 0 {
		return errors.Join(p.err, fmt.Errorf("there is no profile: %d parts were taken", len(p.parts)))
	}
	out, err := exec.Command("go", append([]string{"tool", "pprof", "-proto", "-output", p.file}, p.parts...)...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("go tool pprof: %w: %s", err, out)
	}
	return nil
}
