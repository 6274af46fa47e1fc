package harness

import "testing"

func TestTwoLeaders(t *testing.T) {
	const (
		alone   = "x [INFO]  quorate.group-1.raft: election won: term=2 tally=1\n"
		enters  = "x [INFO]  quorate: belongs to a cluster: cluster=ab node=1 founder=true\n"
		another = "x [INFO]  quorate: belongs to a cluster: cluster=cd node=1 founder=true\n"
		joins   = "x [INFO]  quorate: joining another server: this node's own data is kept until the sync completes: cluster=ab node=2 kept-in=/d\n"
		third   = "x [INFO]  quorate.group-1.raft: election won: term=3 tally=2\n"
		control = "x [INFO]  quorate.control.raft: election won: term=3 tally=2\n"
	)
	for _, c := range []struct {
		logs  []string
		found bool
	}{
		{[]string{alone + enters + third, alone + joins + control}, false},
		{[]string{enters + third, another + third}, false},
		{[]string{enters + third, another + joins + third}, true},
		{[]string{enters + third, joins + EmptyDisk + third + joins}, false},
		{[]string{enters + third + enters + third, another}, false}, // a node may log it twice
	} {
		if err := TwoLeaders(c.logs); (err != nil) != c.found {
			t.Errorf("%q: %v", c.logs, err)
		}
	}
}

func TestTwoClusters(t *testing.T) {
	const info = "# Quorate\r\nnode_id:n\r\ncluster_id:c\r\ngroup0:state=leader,serving=true\r\n"
	for text, want := range map[string]string{info: "", info + "group1:state=leader,serving=true\r\n": "c",
		info + "group1:state=follower,serving=false\r\n": "", "node_id:n\r\ngroup1:state=leader,serving=true\r\n": "n",
		"node_id:n\r\ngroup1:state=leader,serving=true,keys=0,log_bytes=1\r\n": "", "node_id:n\r\ngroup1:state=leader,serving=true,keys=1,log_bytes=1\r\n": "n",
		"# Replication\r\nrole:slave\r\n# Quorate\r\nnode_id:n\r\ngroup1:state=leader,serving=true\r\n": ""} {
		if got := Served(text); got != want {
			t.Errorf("%q serves %q, want %q", text, got, want)
		}
	}
	for _, c := range []struct {
		before, now []string
		found       bool
	}{
		{[]string{"a", "", "a"}, []string{"a", "a", "a"}, false},
		{[]string{"a", "", ""}, []string{"", "b", "b"}, false},
		{[]string{"a", "", "a"}, []string{"a", "b", "a"}, false}, // perhaps one after the other
		{[]string{"", "a", "b"}, []string{"", "a", "b"}, true},
	} {
		if err := TwoClusters(c.before, c.now); (err != nil) != c.found {
			t.Errorf("%q, then %q: %v", c.before, c.now, err)
		}
	}
}
