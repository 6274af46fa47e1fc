package follow

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
)

// TestSpool writes more than there is room for in memory, with reads in between, and gets every byte in order.
func TestSpool(t *testing.T) {
	path := filepath.Join(t.TempDir(), "spool")
	s := newSpool(path)
	r := rand.New(rand.NewPCG(1, 1))
	sent, got := make([]byte, 3*spoolMemory), []byte{}
	for i := range sent {
		sent[i] = byte(r.Uint32())
	}
	read := func(n int) {
		b := make([]byte, n)
		n, err := s.Read(b)
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, b[:n]...)
	}
	spilled := false
	for rest := sent; len(rest) > 0; {
		n := min(len(rest), 1+r.IntN(200_000))
		if _, err := s.Write(rest[:n]); err != nil {
			t.Fatal(err)
		}
		rest = rest[n:]
		if r.IntN(4) == 0 {
			read(1 + r.IntN(100_000))
		}
		_, err := os.Stat(path)
		spilled = spilled || err == nil
	}
	s.end(io.ErrUnexpectedEOF)
	for len(got) < len(sent) {
		read(64 << 10)
	}
	if !spilled || !bytes.Equal(got, sent) {
		t.Errorf("spilled: %v, the same: %v", spilled, bytes.Equal(got, sent))
	}
	if _, err := s.Read(make([]byte, 1)); !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("behind the last byte: %v", err)
	}
	s.close()
	if _, err := os.Stat(path); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the file is left: %v", err)
	}
}

// TestReplies finds the errors among replies of all kinds.
func TestReplies(t *testing.T) {
	replies := "*6\r\n+OK\r\n:1\r\n*2\r\n$-1\r\n*1\r\n-ERR inner\r\n$3\r\n-x\n\r\n-ERR outer\r\n*-1\r\n"
	var all []string
	eachReply([]byte(replies), func(i int, r []byte) {
		if i != len(all) {
			t.Errorf("reply %d is number %d", len(all), i)
		}
		all = append(all, string(r))
	})
	if len(all) != 5 || all[3] != "-ERR outer\r\n" {
		t.Errorf("%q", all)
	}
	if err := firstError([]byte(replies)); err == nil || err.Error() != "ERR outer" {
		t.Errorf("first error: %v", err)
	}
	for i := range replies { // cut off anywhere
		eachReply([]byte(replies[:i]), func(int, []byte) {})
	}
}

// TestJudge refuses what can't be followed by what it says of itself.
func TestJudge(t *testing.T) {
	for info, want := range map[string]error{
		"# Server\r\nredis_mode:standalone\r\nrun_id:other\r\nrole:master\r\ncluster_enabled:0\r\n": nil,
		"# Server\r\nrun_id:own\r\n":                                                     ErrItself,
		"# Server\r\nrun_id:x\r\nredis_mode:cluster\r\n":                                 ErrOtherCluster,
		"# Server\r\nrun_id:x\r\nredis_mode:cluster\r\n# Quorate\r\nfeature_level:6\r\n": ErrCluster,
		"# R\r\nrun_id:x\r\nrole:slave\r\nmaster_replid:own\r\n":                         ErrLoop,
		"# R\r\nrun_id:x\r\nrole:slave\r\nmaster_replid:other\r\n":                       nil,
		"": nil,
	} {
		if got := checkInfo(info, "own"); !errors.Is(got, want) {
			t.Errorf("%q: %v, want %v", info, got, want)
		}
	}
}
