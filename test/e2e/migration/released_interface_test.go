package migration

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/wire"
)

// optionNames matches the names at the start of a line of help, as in "  -p, --port PORT".
var optionNames = regexp.MustCompile(`^ {2,6}(-\w, )?-[-\w]+`)

// offered lists the public interface, one item per line: commands with their arity and flags,
// directives with their defaults, INFO fields, metrics and tool options.
func offered(t *testing.T, program string) []string {
	t.Helper()
	var lines []string
	add := func(words ...any) { lines = append(lines, strings.TrimSpace(fmt.Sprintln(words...))) }
	for _, mode := range []string{"plain", "cluster"} {
		metrics, err := harness.FreePorts(1, 0)
		e2e.Must(t, err)
		c := harness.New(t, harness.Options{Kind: harness.Quorate{Cluster: mode == "cluster"}, Nodes: 1, Binary: program,
			Args: []string{"--quorate-metrics-port", strconv.Itoa(metrics[0])}})
		addr := c.Addr(0)
		for _, command := range e2e.Reply(t, addr, "COMMAND").Elems {
			addOffered(add, command)
		}
		settings := e2e.Reply(t, addr, "CONFIG", "GET", "*").Elems
		for i := 0; i+1 < len(settings); i += 2 {
			name := string(settings[i].Str)
			add("directive", name)
			if !slices.Contains([]string{"port", "dir", "bind", "quorate-metrics-port", "quorate-initial-nodes", "cluster-enabled", "maxclients"}, name) {
				add("default", name, string(settings[i+1].Str))
			}
		}
		infos := map[string]string{"info": e2e.Text(t, addr, "INFO", "everything")}
		if mode == "cluster" {
			infos["cluster info"] = e2e.Text(t, addr, "CLUSTER", "INFO")
		}
		for what, info := range infos {
			for line := range strings.Lines(info) {
				if name, _, ok := strings.Cut(line, ":"); ok && !strings.HasPrefix(name, "cmdstat_") && !strings.HasPrefix(name, "errorstat_") {
					add(mode, what, name)
				}
			}
		}
		page, err := http.Get("http://" + harness.Addr(metrics[0]) + "/metrics")
		e2e.Must(t, err)
		body, err := io.ReadAll(page.Body)
		e2e.Must(t, err)
		e2e.Must(t, page.Body.Close())
		for line := range strings.Lines(string(body)) {
			if f := strings.Fields(line); len(f) == 4 && f[1] == "TYPE" && strings.HasPrefix(f[2], "quorate_") {
				add("metric", f[2], f[3])
			}
		}
	}
	for _, tool := range []string{"backup", "restore", "verify", "log dump", "log export", "log migrate"} {
		out, _ := exec.Command(program, append(strings.Fields(tool), "--help")...).CombinedOutput() // some end with an error status
		for line := range strings.Lines(string(out)) {
			for name := range strings.FieldsSeq(strings.ReplaceAll(optionNames.FindString(line), ",", " ")) {
				add("option", tool, name)
			}
		}
	}
	slices.Sort(lines)
	return slices.Compact(lines)
}

// addOffered adds a command of the reply to COMMAND, and its subcommands.
func addOffered(add func(...any), command wire.Reply) {
	arity, _ := command.Elems[1].Int()
	add("command", string(command.Elems[0].Str), "arity", arity)
	for _, flag := range command.Elems[2].Elems {
		add("command", string(command.Elems[0].Str), "flag", string(flag.Str))
	}
	if len(command.Elems) > 9 {
		for _, sub := range command.Elems[9].Elems {
			addOffered(add, sub)
		}
	}
}

// TestReleasedInterface checks that the public interface of the first release still exists
// unchanged.
func TestReleasedInterface(t *testing.T) {
	t.Parallel()
	path := filepath.Join(releasedData, "interface.txt")
	if *recordReleased {
		e2e.Must(t, os.WriteFile(path, []byte(strings.Join(offered(t, e2e.ReleasedBinary(t)), "\n")+"\n"), 0o644))
	}
	want, err := os.ReadFile(path)
	e2e.Must(t, err)
	current, err := harness.Binary()
	e2e.Must(t, err)
	have := offered(t, current)
	n := 0
	for line := range strings.Lines(string(want)) {
		n++
		if _, ok := slices.BinarySearch(have, strings.TrimSpace(line)); !ok {
			t.Errorf("missing or changed: %s", line)
		}
	}
	if n < 1000 {
		t.Errorf("only %d lines are compared", n)
	}
}
