package harness

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/test/poll"
)

// NewLimited is like New, but runs each node in a control group of its own, so that the kernel kills
// it if it exceeds its memory limit. The nodes start without one, and then get mebibytes. setLimit
// changes it for the given nodes, or for all. The test is skipped if it cannot create control
// groups.
func NewLimited(tb testing.TB, o Options, mebibytes int) (c *Cluster, setLimit func(mebibytes int, nodes ...int)) {
	must := func(err error) {
		if err != nil {
			tb.Fatal(err)
		}
	}
	var files []string
	script := []byte("#!/bin/sh -e\n")
	for i := range o.Nodes {
		files = append(files, newControlGroup(tb))
		script = fmt.Appendf(script, "case $* in */node%d*) echo $$ >'%s/cgroup.procs'; esac\n", i+1, filepath.Dir(files[i]))
	}
	binary, err := o.Binary, error(nil)
	if binary == "" {
		binary, err = o.Kind.Binary()
	}
	must(err)
	// Files in a tmpfs, which the temporary directory may be, would count against the limit.
	o.Binary, o.Dir, o.Loopback = filepath.Join(tb.TempDir(), "quorate"), "/var/tmp", true
	must(os.WriteFile(o.Binary, fmt.Appendf(script, "exec '%s' \"$@\"\n", binary), 0o700))
	c = New(tb, o)
	setLimit = func(mebibytes int, nodes ...int) {
		for i, file := range files {
			if len(nodes) == 0 || slices.Contains(nodes, i) {
				must(os.WriteFile(file, fmt.Append(nil, mebibytes<<20), 0))
			}
		}
	}
	setLimit(mebibytes)
	must(poll.Every(context.Background(), pollEvery, controlGroupTimeout, func() error {
		if log := c.LogTails(1000); strings.Count(log, "memory limit of the process has changed") < o.Nodes {
			return errors.New("the nodes have not noticed their limit:\n" + log)
		}
		return nil
	}))
	return c, setLimit
}

const controlGroupTimeout = 40 * time.Second

// newControlGroup creates a group below that of the test, and returns the file of its memory limit.
func newControlGroup(tb testing.TB) string {
	own, _ := os.ReadFile("/proc/self/cgroup") // Without it, the test is skipped.
	for _, v := range []struct{ line, root, file string }{
		{`:memory:(.*)`, "/sys/fs/cgroup/memory", "memory.limit_in_bytes"},
		{`(?m)^0::(.*)`, "/sys/fs/cgroup", "memory.max"},
	} {
		parent := regexp.MustCompile(v.line).FindSubmatch(own)
		if parent == nil {
			continue
		}
		dir, err := os.MkdirTemp(v.root+string(parent[1]), "quorate-test")
		if err != nil {
			continue
		}
		tb.Cleanup(func() {
			if err := poll.Every(context.Background(), pollEvery, controlGroupTimeout, func() error { return os.Remove(dir) }); err != nil {
				tb.Errorf("remove the control group: %v", err)
			}
		})
		if _, err := os.Stat(filepath.Join(dir, v.file)); err == nil {
			return filepath.Join(dir, v.file)
		}
	}
	tb.Skip("cannot create a control group with a memory limit")
	return ""
}
