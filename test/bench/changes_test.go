package main

import (
	"io"
	"regexp"
	"strings"
	"testing"
)

func TestChangeFlags(t *testing.T) {
	for args, want := range map[string]string{
		"-readers 5":                  "needs -changes",
		"-changes -readers 0":         "invalid -readers",
		"-changes -only etcd":         "invalid -only",
		"-changes -targets redis-mem": "cannot measure target",
		"-changes -delay 1ms -memory": "combined with -memory",
	} {
		if _, err := parseFlags(strings.Fields(args), io.Discard); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", args, err, want)
		}
	}
	if o, err := parseFlags(strings.Fields("-changes -delay 1ms"), io.Discard); err != nil || len(o.targets) != 3 {
		t.Errorf("targets %v, %v; want %s", o.targets, err, defaultChangeTargets)
	}
}

// TestChangeRun checks that all parts finish, which requires that every reader gets every write.
func TestChangeRun(t *testing.T) {
	defer func(old int) { poolKeys = old }(poolKeys)
	poolKeys = 100
	o := small(t, strings.Fields("-changes -targets quorate-shards-1 -rounds 1 -seconds 0.05 -readers 5")...)
	var out strings.Builder
	if err := runChanges(t.Context(), o, &out, io.Discard); err != nil {
		t.Fatal(err)
	}
	if !regexp.MustCompile(`(?s)to 5 reader\(s\), p99 ms +[0.]*[1-9].*to 1 reader.*other keys / without`).MatchString(out.String()) {
		t.Errorf("incomplete report:\n%s", &out)
	}
}
