package main

import (
	"fmt"
	"strings"
	"testing"
)

func TestCellSizes(t *testing.T) {
	for text, want := range map[string]string{
		"set:50x1": "SET 50x1", "set:50x1:100": "SET 50x1", "get:1x2:500": "GET 1x2 500B",
		"get:1x1:4k": "GET 1x1 4KB", "set:2x1:64KB": "SET 2x1 64KB", "set:2x1:1mb": "SET 2x1 1MB",
	} {
		if c, err := parseCell(text); err != nil || c.String() != want {
			t.Errorf("parseCell(%q) = %v, %v; want %s", text, c, err, want)
		}
	}
	for _, text := range []string{"set:1x1:", "set:1x1:0", "set:1x1:2mb", "set:1x1:kb", "set:200x64:1mb"} {
		if _, err := parseCell(text); err == nil {
			t.Errorf("parseCell(%q) succeeded", text)
		}
	}
}

func TestDatasetsAreBoundedAndDisjoint(t *testing.T) {
	pool := newKeyPool(func(string) bool { return true })
	seen := map[string]bool{}
	for _, size := range []int{valueBytes, 4 << 10, 64 << 10, 1 << 20} {
		d, c := newDataset(size), &respClient{pool: pool}
		c.Use(d)
		if n := c.Keys(); n < 64 || n*size > maxDatasetBytes {
			t.Errorf("%d keys of %d bytes", n, size)
		}
		for i := range c.Keys() {
			key := string(c.pool.bulk(i))
			if seen[key] {
				t.Fatalf("key %q is used twice", key)
			}
			seen[key] = true
		}
		want := fmt.Sprintf("$16\r\n%s\r\n$%d\r\n%s\r\n", d.key(3), size, d.value)
		for _, batch := range [][]op{{{write: true, key: 3}}, {{}, {write: true, key: 3}}} {
			if got := string(c.encode(batch, true)); !strings.HasSuffix(got, want) {
				t.Errorf("size %d: the request is %.100q", size, got)
			}
		}
	}
}
