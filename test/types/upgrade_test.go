package types

import (
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/quorate/quorate/tool/backup"
)

// These checks send values to a server that has not reached the feature level of their type.

// belowLevel returns the directive that keeps a server below the levels of all values.
func (vs values) belowLevel() []string {
	lowest := slices.MinFunc(vs, func(a, b *value) int { return a.typ.Level - b.typ.Level })
	return []string{"--quorate-feature-level", strconv.Itoa(lowest.typ.Level - 1)}
}

// checkOlderServer checks that REPLICAOF and a restore name the type, and delete nothing.
func checkOlderServer(t *testing.T, vs values) {
	c := start(t, 1, vs.belowLevel()...)
	vs.each(t, func(t *testing.T, v *value) {
		file, path := v.file(t), filepath.Join(t.TempDir(), "dump.rdb")
		must(t, c, "SET", "own", "data")
		must(t, c, "REPLICAOF", "127.0.0.1", fakePrimary(t, file, nil))
		c.await(t, v.typeName+", needs feature level", "INFO", "replication")
		must(t, c, "REPLICAOF", "NO", "ONE")
		expect(t, c, "data", "GET", "own")

		noError(t, os.WriteFile(path, file, 0o600))
		for largeFrom, want := range map[int64]string{0: v.typeName, 1: "needs feature level"} {
			_, err := backup.Restore(t.Context(), backup.RestoreOptions{
				From: path, To: c.access(), Flush: true, DB: -1, LargeFrom: largeFrom, Progress: io.Discard,
			})
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("Restore with LargeFrom %d: got %v, want an error with %q", largeFrom, err, want)
			}
			expect(t, c, "data", "GET", "own")
		}
	})
}

// checkOlderSecondary checks that a secondary region gets the values once it is upgraded.
func checkOlderSecondary(t *testing.T, vs values) {
	startRegions(t, nil, vs.belowLevel()...).upgradeAfterWrites(t, vs)
}

// checkOlderActive is the same for a region of an active-active database.
func checkOlderActive(t *testing.T, vs values) {
	r := startRegions(t, nil, vs.belowLevel()...)
	r.activate(t)
	r.upgradeAfterWrites(t, slices.DeleteFunc(slices.Clone(vs), func(v *value) bool { return !v.typ.Merges }))
}

func (r *regions) upgradeAfterWrites(t *testing.T, vs values) {
	for _, v := range vs {
		v.put(t, r.eu, v.key)
	}
	token := string(must(t, r.eu, "REGIONS", "TOKEN").Str)
	if string(must(t, r.us, "REGIONS", "AWAIT", token, "300").Str) != "0" {
		t.Error("the region claims to have writes of a type that it cannot store")
	}
	for _, v := range vs {
		run(t, r.eu, v.commands("create", v.key+"/new", 0))
	}
	r.us.Node(0).SetArgs("--quorate-feature-level", "0")
	r.us.restart(t)
	must(t, r.us, "READONLY")
	catchUp(t, r.eu, r.us)
	vs.each(t, func(t *testing.T, v *value) {
		r.want(t, v, v.key, v.after[0], "the value that was restored before the upgrade")
		r.want(t, v, v.key+"/new", v.after[0], "the value that was created before the upgrade")
	})
}
