package sortcmd

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/test/seeds"
)

// parserHost provides as much of a machine as parsing needs.
type parserHost struct {
	call.Host
	cluster bool
}

func (h parserHost) Shard() call.Shard  { return call.Shard{Databases: 1, Cluster: h.cluster} }
func (parserHost) MayReadAllKeys() bool { return true }

// newCall returns a call with the words of line as its arguments.
func newCall(line string, cluster bool) *call.ReadCall {
	c := &call.ReadCall{Request: call.Request{Writer: &resp.Writer{Proto: 2}, Args: bytes.Fields([]byte(line))}}
	call.Bind(c, &call.Env{Host: parserHost{cluster: cluster}, ShardLevel: rules.First})
	return c
}

// TestSortInCluster checks that cluster mode rejects patterns, whose keys could be in any slot. BY
// without "*" is allowed, because it reads no key.
func TestSortInCluster(t *testing.T) {
	for line, want := range map[string]string{
		"SORT k":                    "",
		"SORT k BY nosort":          "",
		"SORT k BY w_*":             "-ERR BY option of SORT denied in Cluster mode.\r\n",
		"SORT k BY nosort BY w_*":   "-ERR BY option of SORT denied in Cluster mode.\r\n",
		"SORT k GET #":              "-ERR GET option of SORT denied in Cluster mode.\r\n",
		"SORT k ALPHA FOO GET x":    "-ERR syntax error\r\n",
		"SORT k LIMIT 0 1 STORE BY": "",
	} {
		c := newCall(line, true)
		if _, ok := parseSortQuery(c, false); ok != (want == "") || string(c.Buf) != want {
			t.Errorf("%s: %v, %q, want %q", line, ok, c.Buf, want)
		}
	}
}

// TestSortKeys checks that sortKeys agrees with the parser for any order of arguments.
func TestSortKeys(t *testing.T) {
	seed := seeds.New(t)
	r := rand.New(rand.NewPCG(seed, 1))
	words := []string{"STORE", "store", "BY", "GET", "LIMIT", "0", "1", "ALPHA", "x", "#"}
	stored := 0
	for range 20000 {
		line := "SORT k"
		for range r.IntN(9) {
			line += " " + words[r.IntN(len(words))]
		}
		c := newCall(line, false)
		q, ok := parseSortQuery(c, false)
		if !ok {
			continue
		}
		keys, _ := sortKeys(c.Args)
		if q.store == nil && len(keys) != 1 || q.store != nil && (len(keys) != 2 || string(c.Args[keys[1]]) != string(q.store)) {
			t.Fatalf("%s: keys %v, stores at %q", line, keys, q.store)
		}
		if q.store != nil {
			stored++
		}
	}
	if stored < 100 {
		t.Errorf("only %d valid commands with STORE", stored)
	}
}
