package main

// -documents compares JSON documents with strings, and large documents with small ones. Like
// -families, it uses one node. Most cases run without fsync, because waiting for a disk hides the cost.

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"

	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/wire"
)

var documentFlags = []string{"only", "seconds", "rounds", "dir", "memory-keys"}

// A documentCase is compared with the nearest baseline above it.
type documentCase struct {
	name     string
	baseline bool
	durable  bool // Each write is synced, as it is by default.
	setup    []string
	large    int // The size of the document at the key "large", if there is one.
	command  string
}

// documentText returns an object of at least size bytes. The members that the cases change are named
// r0, r1 and so on, and are spread evenly.
func documentText(size int) string {
	const record = `"%s":{"id":%d,"name":"customer-%[2]d","active":true,"tags":["new","north"],"score":12.5,"n":0},`
	text, stride := []byte("{"), max(size/(120*familyKeys), 1)
	for i := 0; len(text) < size; i++ {
		name := fmt.Sprint("other", i)
		if i%stride == 0 {
			name = fmt.Sprint("r", i/stride)
		}
		text = fmt.Appendf(text, record, name, i)
	}
	return string(text[:len(text)-1]) + "}"
}

func documentCases() []documentCase {
	set, setJSON := "SET k:{k} "+documentText(1000), "JSON.SET k:{k} $ "+documentText(1000)
	return []documentCase{
		{name: "GET, 1 KB", baseline: true, setup: []string{set}, command: "GET k:{k}"},
		{name: "JSON.GET, 1 KB", setup: []string{setJSON}, command: "JSON.GET k:{k} $"},
		{name: "SET, 1 KB", baseline: true, command: set},
		{name: "JSON.SET, 1 KB", command: setJSON},
		{name: "SET, 1 KB, with fsync", baseline: true, durable: true, command: set},
		{name: "JSON.SET, 1 KB, with fsync", durable: true, command: setJSON},
		{name: "set a field in 1 KB", baseline: true, setup: []string{setJSON}, command: "JSON.SET k:{k} $.r5.n {n}"},
		{name: "set a field in 10 MB", large: 10e6, command: "JSON.SET large $.r{k}.n {n}"},
		{name: "set a field in 100 MB", large: 100e6, command: "JSON.SET large $.r{k}.n {n}"},
	}
}

func runDocuments(ctx context.Context, o options, out, progress io.Writer) error {
	switch o.only {
	case "speed":
		return documentSpeed(ctx, o, out, progress)
	case "memory":
		return documentMemory(ctx, o, out, progress)
	case "":
		return errors.Join(documentSpeed(ctx, o, out, progress), documentMemory(ctx, o, out, progress))
	}
	return fmt.Errorf("invalid -only %q: with -documents, use speed or memory", o.only)
}

func documentSpeed(ctx context.Context, o options, out, progress io.Writer) error {
	cases := documentCases()
	results := make([]familyResult, len(cases))
	for round := range o.rounds {
		for i, c := range cases {
			fmt.Fprintf(progress, "round %d  %s\n", round+1, c.name)
			s, err := c.measure(ctx, o)
			if err != nil {
				return fmt.Errorf("%s: %w", c.name, err)
			}
			results[i] = append(results[i], s)
		}
	}
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "case\tcommands/s\tCPU us\tratio")
	var baseline float64
	for i, r := range results {
		if cases[i].baseline {
			baseline = r.rate()
		}
		fmt.Fprintf(w, "%s\t%.0f\t%.2f\t%.2f\n", cases[i].name, r.rate(), r.cpu(), r.rate()/baseline)
	}
	return w.Flush()
}

// measure uses a new node, so that no case pays for the snapshots or the garbage of another.
func (c documentCase) measure(ctx context.Context, o options) (s familySample, err error) {
	args := []string{"--save", ""}
	if !c.durable {
		args = append(args, "--appendfsync", "no")
	}
	node, err := harness.Start(ctx, harness.Options{Kind: harness.Quorate{}, Nodes: 1, Dir: o.dir, Args: args})
	if err != nil {
		return s, err
	}
	defer func() { err = errors.Join(err, node.Stop()) }()
	var problem string
	if c.large == 0 {
		s, problem, err = runFamily(ctx, node, familyCase{setup: c.setup, command: c.command}, o.window)
	} else if _, err = wire.Once(ctx, node.Addr(0), settleTime, "JSON.SET", "large", "$", documentText(c.large)); err == nil {
		s, problem, err = measureCommand(ctx, node, c.command, o.window)
	}
	if problem != "" {
		err = errors.New(problem)
	}
	return s, err
}

// documentMemory stores the same text as strings and as documents, and compares resident memory.
func documentMemory(ctx context.Context, o options, out, progress io.Writer) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "command\tkeys\tbytes each\tresident memory / text")
	for _, size := range []int{1000, 50_000} {
		const batch = 200 // That of occupy.
		text, keys := documentText(size), max(o.memoryKeys/size, 1)*batch
		for _, command := range []string{"SET k:{k} ", "JSON.SET k:{k} $ "} {
			name := strings.Fields(command)[0]
			fmt.Fprintf(progress, "memory: %s of %d bytes\n", name, len(text))
			m, err := occupy(ctx, harness.Quorate{}, shape{name, keys, []string{command + text}, 1}, o.dir)
			if err != nil {
				return err
			}
			fmt.Fprintf(w, "%s\t%d\t%d\t%.2f\n", name, keys, len(text), float64(m.Rest-m.Empty)/float64(keys)/float64(len(text)))
		}
	}
	return w.Flush()
}
