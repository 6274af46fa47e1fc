package fsm

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
)

var recordEntries = flag.Int("record-entries", 0, "write this many sequences of entries to testdata/entries for the newest level, if there are none yet")

// What an entry does is part of the log's format: a node applies entries that an earlier release has written,
// and beside members that still run it. testdata/entries has sequences of random entries of all commands, one
// file for each feature level, with what the build that wrote them had behind each: the rolling digest, that of
// the data, and at the end the bytes of a snapshot. A file is never written again. If a test here fails, a
// change needs a level of its own: see package rules.

// recorded is a sequence as it lies in a file: whether it is of a cluster, then steps, then the snapshot.
type recorded struct {
	Cluster  bool
	Steps    []recordedStep
	Snapshot []byte
}

// recordedStep is an entry and what its machine had then.
type recordedStep struct {
	Index  uint64
	Entry  []byte
	Chain  uint64
	Digest [20]byte
}

// options are those of the machines that a sequence runs on.
func (s *recorded) options() Options {
	if s.Cluster {
		return Options{Databases: 1, Cluster: true, Redirect: func(*resp.Writer, uint16) {}}
	}
	return Options{Databases: 3}
}

func entriesOf(level rules.Level) string {
	return filepath.Join("testdata", "entries", fmt.Sprintf("level%d.gz", level))
}

// TestRecordedEntries applies the entries of every level and compares.
func TestRecordedEntries(t *testing.T) {
	if *recordEntries > 0 {
		record(t, rules.Newest, *recordEntries)
	}
	for level := rules.First; level <= rules.Newest; level++ {
		path := entriesOf(level)
		t.Run(filepath.Base(path), func(t *testing.T) {
			sequences, steps := 0, 0
			eachRecorded(t, path, func(s *recorded) {
				sequences, steps = sequences+1, steps+len(s.Steps)
				replayRecorded(t, s)
			})
			t.Logf("%d entries in %d sequences", steps, sequences)
		})
	}
}

// replayRecorded applies a sequence, from its beginning and from a snapshot in its middle, and compares with what was recorded.
func replayRecorded(t *testing.T, s *recorded) {
	t.Helper()
	m := New(s.options())
	for i, step := range s.Steps {
		if i == len(s.Steps)/2 {
			again, err := Restore(bytes.NewReader(snapshot(t, m)), s.options())
			if err != nil {
				t.Fatal(err)
			}
			m = again
		}
		if err := m.Apply(step.Index, bytes.Clone(step.Entry), nil); err != nil {
			t.Fatalf("entry %d, %q: %v", i, step.Entry, err)
		}
		// A digest costs far more than an entry. One that is left out would differ later too, unless
		// the difference is overwritten.
		digests := !testing.Short() || i%8 == 7
		if m.Chain() != step.Chain || digests && m.Digest() != step.Digest {
			t.Fatalf("entry %d has another effect than when it was recorded: %q", i, step.Entry)
		}
	}
	if !bytes.Equal(snapshot(t, m), s.Snapshot) {
		t.Error("the snapshot has other bytes than when it was recorded: nodes of that level couldn't read it, or would differ")
	}
	restored, err := Restore(bytes.NewReader(s.Snapshot), s.options())
	if err != nil {
		t.Fatalf("the recorded snapshot can't be read: %v", err)
	}
	same(t, restored, m)
}

// record writes the sequences of a level.
func record(t *testing.T, level rules.Level, sequences int) {
	t.Helper()
	path := entriesOf(level)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o644)
	if err != nil {
		t.Fatal(err)
	}
	z, _ := gzip.NewWriterLevel(f, gzip.BestCompression) // the level is valid
	for seed := range uint64(sequences) {
		x := newTrio(t, 2*seed+1, nil)
		s := recorded{Cluster: x.options.Cluster}
		note := func() {
			s.Steps = append(s.Steps, recordedStep{x.index, bytes.Clone(x.last), x.leader.Chain(), x.leader.Digest()})
		}
		x.entry(Op{Cmd: writeNamed("#LIMIT"), Slot: -1, Args: Limit("proto-max-bulk-len", 8192).Args})
		note()
		if s.Cluster {
			x.entry(x.own()...)
			note()
		}
		for len(s.Steps) < roundEntries {
			x.entry()
			note()
		}
		s.Snapshot = snapshot(t, x.leader)
		if _, err := z.Write(s.append(nil)); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(z.Close(), f.Close()); err != nil {
		t.Fatal(err)
	}
}

func (s *recorded) append(b []byte) []byte {
	b = append(b, map[bool]byte{false: 0, true: 1}[s.Cluster])
	b = binary.AppendUvarint(b, uint64(len(s.Steps)))
	for _, step := range s.Steps {
		b = binary.AppendUvarint(b, step.Index)
		b = binary.AppendUvarint(b, uint64(len(step.Entry)))
		b = append(b, step.Entry...)
		b = binary.BigEndian.AppendUint64(b, step.Chain)
		b = append(b, step.Digest[:]...)
	}
	b = binary.AppendUvarint(b, uint64(len(s.Snapshot)))
	return append(b, s.Snapshot...)
}

// eachRecorded calls visit with each sequence of a file.
func eachRecorded(t *testing.T, path string, visit func(*recorded)) {
	t.Helper()
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	z, err := gzip.NewReader(f)
	if err != nil {
		t.Fatal(err)
	}
	in := bufio.NewReader(z)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatalf("%s: %v", path, err)
		}
	}
	number := func() uint64 {
		n, err := binary.ReadUvarint(in)
		must(err)
		return n
	}
	text := func() []byte {
		b := make([]byte, number())
		_, err := io.ReadFull(in, b)
		must(err)
		return b
	}
	for {
		cluster, err := in.ReadByte()
		if errors.Is(err, io.EOF) {
			return
		}
		must(err)
		s := &recorded{Cluster: cluster == 1, Steps: make([]recordedStep, number())}
		for i := range s.Steps {
			step := &s.Steps[i]
			step.Index, step.Entry = number(), text()
			must(binary.Read(in, binary.BigEndian, &step.Chain))
			_, err := io.ReadFull(in, step.Digest[:])
			must(err)
		}
		s.Snapshot = text()
		visit(s)
	}
}
