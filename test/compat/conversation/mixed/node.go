package mixed

import (
	"crypto/sha1"
	"fmt"
	"slices"
	"strings"

	"github.com/quorate/quorate/test/wire"
)

// CheckNodes requires that each node of a healthy cluster acts as one Redis server, however many
// shards it leads.
//
// The programs cannot check this. Their oracle has all keys, whereas a command without a key
// concerns those of one node.
func CheckNodes(s *Server, report func(*Finding)) {
	for _, tag := range tags {
		if _, err := s.Ask(s.addr(0), 0, "SET", tag+"node", "x"); err != nil {
			report(&Finding{Kind: "unexpected error", Subject: "SET", Detail: err.Error(), Context: s.topology()})
		}
	}
	for _, addr := range s.Addrs() {
		keys := s.nodeKeys(addr)
		if len(keys) < 2 {
			continue
		}
		for subject, problem := range s.probeNode(addr, keys) {
			if slices.Equal(keys, s.nodeKeys(addr)) { // Otherwise, a primary has moved meanwhile.
				report(&Finding{Kind: severalServers, Subject: subject,
					Detail: fmt.Sprintf("at %s, which has %v: %s", addr, keys, problem), Context: s.topology()})
			}
		}
	}
}

const (
	severalServers = "a cluster node acts as several servers"
	nodePattern    = "{?}node"
)

// nodeKeys returns the keys of CheckNodes that a node serves, or nil if it does not answer.
func (s *Server) nodeKeys(addr string) []string {
	r, _ := s.Ask(addr, 0, "KEYS", nodePattern) // The workloads report nodes that fail.
	return sortedElements(r)
}

func sortedElements(r wire.Reply) (all []string) {
	for _, e := range r.Elems {
		all = append(all, string(e.Str))
	}
	slices.Sort(all)
	return all
}

// probeNode returns what goes wrong at a node that has the keys, by the name of the probe.
func (s *Server) probeNode(addr string, keys []string) map[string]string {
	problems := map[string]string{}
	run := func(name string, commands ...[]string) []wire.Reply {
		c, err := s.Dial(addr)
		var replies []wire.Reply
		if err == nil {
			defer c.Close()
			replies, err = Succeed(c, commands...)
		}
		if err == nil {
			return replies
		}
		if !strings.Contains(err.Error(), "-MOVED ") { // A primary has just moved.
			problems[name] = err.Error()
		}
		return nil
	}
	const listing = "KEYS in a script"
	replies := run(listing, []string{"EVAL", "return redis.call('KEYS', ARGV[1])", "0", nodePattern})
	if replies != nil && !slices.Equal(sortedElements(replies[0]), keys) {
		problems[listing] = fmt.Sprint("the script sees ", sortedElements(replies[0]))
	}
	run("DBSIZE in a transaction", []string{"MULTI"}, []string{"DBSIZE"}, []string{"EXEC"})

	script := fmt.Sprint("return redis.call('APPEND', KEYS[1], 'x') -- ", sessions.Add(1))
	calls, watches := [][]string{{"EVAL", script, "1", keys[0]}}, [][]string(nil)
	for _, key := range keys {
		calls = append(calls, strings.Fields(fmt.Sprintf("EVALSHA %x 1 %s", sha1.Sum([]byte(script)), key)))
		watches = append(watches, []string{"WATCH", key})
	}
	run("EVALSHA after EVAL", calls...)
	run("WATCH of several keys", watches...)
	return problems
}
