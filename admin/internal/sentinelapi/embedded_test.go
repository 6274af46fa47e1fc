package sentinelapi

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/config"
)

const severalNodes = "quorate-initial-nodes 127.0.0.1:7001 127.0.0.1:7002 127.0.0.1:7003"

// TestSentinelNames checks which names refer to the service.
func TestSentinelNames(t *testing.T) {
	load := func(lines string) *Embedded {
		cfg, err := config.Load(config.Invocation{Options: severalNodes + "\n" + lines}, nil, config.Options{})
		if err != nil {
			t.Fatal(err)
		}
		return NewEmbedded(Host{Config: cfg}, nil)
	}
	s := load("")
	if got := s.names(); !slices.Equal(got, []string{"mymaster"}) {
		t.Errorf("names at first: %q", got)
	}
	for _, bad := range []string{"", "two words", "line\n", strings.Repeat("n", maxSentinelName+1)} {
		if s.knows(bad) {
			t.Errorf("%.20q is a name", bad)
		}
	}
	for i := range 3 * maxSentinelNames {
		if !s.knows(fmt.Sprint("n", i)) || !s.knows("orders") {
			t.Fatal("a name isn't taken")
		}
	}
	s.learn([]string{"other"}) // The list is full.
	if got := s.names(); len(got) != maxSentinelNames+1 || !slices.Contains(got, "orders") || slices.Contains(got, "n0") || slices.Contains(got, "other") {
		t.Errorf("names that were asked for: %q", got)
	}
	s = load("sentinel monitor orders 10.0.0.1 6379 2\nsentinel monitor users 10.0.0.1 6380 2")
	s.learn([]string{"mymaster"})
	if !s.knows("orders") || !s.knows("users") || s.knows("mymaster") || !slices.Equal(s.names(), []string{"orders", "users"}) {
		t.Errorf("configured names: %q", s.names())
	}
}
