package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"text/tabwriter"
	"time"

	"filippo.io/age"

	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/wire"
)

// -backups measures the tools for backups with one node: time, and the largest memory of the process. Beside them stands what else brings data
// out of a server, redis-cli --rdb, and what the disk does with a file of that size, cp.

// backupStep is one process that is measured. Steps run in their order, and each finds what those before have left.
type backupStep struct {
	name, program string
	args          []string
	leaves        string // what it makes; it is deleted before

	times []float64 // seconds
	peaks []float64 // bytes
}

// backupSteps returns the steps in a directory, for a server.
func backupSteps(quorate, addr, port, dir, recipient, identity string) []*backupStep {
	in := func(name string) string { return filepath.Join(dir, name) }
	return []*backupStep{
		{name: "redis-cli --rdb", program: "redis-cli", args: []string{"-p", port, "--rdb", in("cli.rdb")}, leaves: in("cli.rdb")},
		{name: "cp", program: "cp", args: []string{in("cli.rdb"), in("copy.rdb")}, leaves: in("copy.rdb")},
		{name: "backup", program: quorate, args: []string{"backup", "--from", addr, "--to", in("tree")}, leaves: in("tree")},
		{name: "backup, one file", program: quorate, args: []string{"backup", "--from", addr, "--to", in("one.rdb")}, leaves: in("one.rdb")},
		{name: "backup, encrypted", program: quorate, args: []string{"backup", "--from", addr, "--to", in("sealed"), "--recipient", recipient}, leaves: in("sealed")},
		{name: "verify", program: quorate, args: []string{"verify", "--from", in("tree")}},
		{name: "verify, encrypted", program: quorate, args: []string{"verify", "--from", in("sealed"), "--identity", identity}},
		{name: "verify --against", program: quorate, args: []string{"verify", "--from", in("tree"), "--against", addr}},
		{name: "restore --flush", program: quorate, args: []string{"restore", "--from", in("tree"), "--to", addr, "--flush"}},
	}
}

func runBackups(ctx context.Context, o options, out, progress io.Writer) (err error) {
	dir, err := os.MkdirTemp(o.dir, "quorate-backups-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	quorate, err := harness.Quorate{}.Binary()
	if err != nil {
		return err
	}
	//lint:ignore SA1019 Most users have keys of this type.
	key, err := age.GenerateX25519Identity()
	if err != nil {
		return err
	}
	identity := filepath.Join(dir, "key")
	if err := os.WriteFile(identity, []byte(key.String()+"\n"), 0o600); err != nil {
		return err
	}
	ports, err := harness.FreePorts(1, 0)
	if err != nil {
		return err
	}
	server := &restart{server: harness.Quorate{}, port: ports[0], dir: filepath.Join(dir, "server"), args: []string{"--save", "", "--bind", "127.0.0.1", "--quorate-metrics-port", "0"}}
	if err := os.Mkdir(server.dir, 0o700); err != nil {
		return err
	}
	size := len(restartKey(0)) + restartValueBytes
	fill := &restartBench{keys: o.backupBytes / size}
	steps := backupSteps(quorate, harness.Addr(server.port), fmt.Sprint(server.port), dir, key.Recipient().String(), identity)
	return server.serve(ctx, func(conn *wire.Conn) error {
		fmt.Fprintf(progress, "filling the server with %d keys\n", fill.keys)
		if err := fill.fill(conn); err != nil {
			return err
		}
		for round := range o.rounds {
			for _, s := range steps {
				if err := s.measure(ctx); err != nil {
					return fmt.Errorf("%s: %w", s.name, err)
				}
				fmt.Fprintf(progress, "round %d  %-18s %7.3f s  peak %5.0f MB\n", round+1, s.name, s.times[round], s.peaks[round]/1e6)
			}
		}
		return printBackups(out, steps, fill.keys, size, o.rounds)
	})
}

// measure runs the process once. The peak of a small one is that of this process, of which each begins as a copy.
func (s *backupStep) measure(ctx context.Context) error {
	if s.leaves != "" {
		if err := os.RemoveAll(s.leaves); err != nil {
			return err
		}
	}
	c := exec.CommandContext(ctx, s.program, s.args...)
	began := time.Now()
	said, err := c.CombinedOutput()
	took := time.Since(began)
	if err != nil {
		return fmt.Errorf("%w\n%s", err, said)
	}
	usage, ok := c.ProcessState.SysUsage().(*syscall.Rusage)
	if !ok {
		return errors.New("the system doesn't say how much memory it took")
	}
	s.times, s.peaks = append(s.times, took.Seconds()), append(s.peaks, float64(usage.Maxrss)*1024)
	return nil
}

func printBackups(out io.Writer, steps []*backupStep, keys, size, rounds int) error {
	data := float64(keys * size)
	fmt.Fprintf(out, "\n%d keys, %.0f MB of keys and values, medians of %d runs\n", keys, data/1e6, rounds)
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(w, "\tseconds\tMB/s\tpeak MB\t")
	for _, s := range steps {
		t := median(s.times)
		fmt.Fprintf(w, "%s\t%.3f\t%.0f\t%.0f\t\n", s.name, t, data/1e6/t, median(s.peaks)/1e6)
	}
	return w.Flush()
}
