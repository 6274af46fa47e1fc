package main

import (
	"io"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"
)

func TestLeaseFlags(t *testing.T) {
	for args, want := range map[string]string{
		"-lease-count 5":             "need -leases",
		"-leases -lease-count 0":     "invalid -lease-count",
		"-leases -lease-ttl 2500ms":  "invalid -lease-ttl",
		"-leases -only etcd":         "invalid -only",
		"-leases -targets redis-mem": "cannot measure target",
		"-leases -delay 1ms -memory": "combined with -memory",
	} {
		if _, err := parseFlags(strings.Fields(args), io.Discard); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", args, err, want)
		}
	}
	if o, err := parseFlags(strings.Fields("-leases -delay 1ms"), io.Discard); err != nil || len(o.targets) != 2 {
		t.Errorf("targets %v, %v; want %s", o.targets, err, defaultLeaseTargets)
	}
}

// TestLeaseRun checks that both parts finish, and that every lease is accounted for. On a busy
// machine, leases this short may be lost.
func TestLeaseRun(t *testing.T) {
	defer func(old int) { poolKeys = old }(poolKeys)
	poolKeys = 100
	o := small(t, strings.Fields("-leases -targets quorate-one -rounds 1 -seconds 0.05 -lease-count 70")...)
	o.leaseTTL = time.Second
	var out strings.Builder
	if err := runLeases(t.Context(), o, &out, io.Discard); err != nil {
		t.Fatal(err)
	}
	m := regexp.MustCompile(`(?s)entries per handover +[1-9].*quorate-one +(\d+) +(\d+) +(\d+)`).FindStringSubmatch(out.String())
	if m == nil {
		t.Fatalf("incomplete report:\n%s", &out)
	}
	total := 0
	for _, digits := range m[1:] {
		n, _ := strconv.Atoi(digits)
		total += n
	}
	if total != 70 {
		t.Errorf("want 70 leases in total:\n%s", &out)
	}
}
