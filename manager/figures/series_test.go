package figures

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/histogram"
)

func testSeries(t *testing.T, path string) *series {
	return newSeries(dataKind, path, func(f *file, err error) {
		if err != nil {
			t.Errorf("%s: %v", f.path, err)
		}
	})
}

// second returns the value of a second in which so many commands came.
func secondWith(start int64, commands, keysThen float64) row {
	r := row{start: start, seconds: 1, values: make([]float64, len(dataKind.columns))}
	r.values[reads], r.values[keys], r.values[dataPeak] = commands, keysThen, keysThen
	return r
}

const monday = 1_800_000_000 / 604800 * 604800 // the beginning of all rings' values

// TestRings: longer values are there as soon as their time is over, and say the same as the short ones.
func TestRings(t *testing.T) {
	s := testSeries(t, filepath.Join(t.TempDir(), "a", "database-1"))
	for i := range int64(3600) {
		s.add(0, secondWith(monday+i, float64(i), 100.1))
	}
	for ring, want := range map[int]int{0: 10, 1: 30, 2: 12, 3: 4, 4: 1, 5: 0, 6: 0} {
		if all := s.since(ring, 0, monday+1e6); len(all) != want {
			t.Errorf("%d values of %s, want %d", len(all), Rings[ring].Name, want)
		}
	}
	hour := s.since(4, 0, monday+1e6)[0]
	if hour.start != monday || hour.seconds != 3600 || hour.values[reads] != 3599.0/2 || hour.values[keys] != 100.1 {
		t.Errorf("the hour is %v", hour)
	}
}

// TestRestart: a manager that was away goes on with the same values, and the longer ones are of what was measured.
func TestRestart(t *testing.T) {
	path := filepath.Join(t.TempDir(), "database-1")
	s := testSeries(t, path)
	for i := range int64(290) {
		s.add(0, secondWith(monday+i, 10, 1))
	}
	s = testSeries(t, path)
	for i := int64(700); i < 900; i++ {
		s.add(0, secondWith(monday+i, 40, 1))
	}
	five, quarter := s.since(2, 0, monday+1000), s.since(3, 0, monday+1000)
	if len(five) != 2 || five[0].start != monday || five[0].seconds != 290 || five[1].start != monday+600 || five[1].seconds != 200 {
		t.Errorf("five minutes: %v", five)
	}
	if len(quarter) != 1 || quarter[0].seconds != 490 || int(quarter[0].values[reads]) != (290*10+200*40)/490 {
		t.Errorf("a quarter: %v", quarter)
	}
}

// TestClockIsSet: what was measured by a wrong clock is a gap later, and nobody waits for a time to come again.
func TestClockIsSet(t *testing.T) {
	s := testSeries(t, filepath.Join(t.TempDir(), "machine"))
	for i := range int64(60) {
		s.add(0, secondWith(monday+3600+i, 1000, 1)) // an hour too early
	}
	for i := range int64(60) {
		s.add(0, secondWith(monday+i, 10, 1))
	}
	all := s.since(1, monday-3600, monday+60)
	if len(all) != 6 || all[0].values[reads] != 10 {
		t.Errorf("after the clock was set back: %v", all)
	}
	if all := s.since(0, monday, monday+60); len(all) != 10 {
		t.Errorf("%d seconds are kept", len(all))
	}
}

// TestFileIsOfFixedSize: neither time nor values have it grow.
func TestFileIsOfFixedSize(t *testing.T) {
	path := filepath.Join(t.TempDir(), "database-1")
	s := testSeries(t, path)
	size := func() int64 {
		st, err := os.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		return st.Size()
	}
	s.add(1, secondWith(monday, 1, 1))
	first := size()
	for i := range int64(2000) {
		s.add(1, secondWith(monday+10*i, 1e300, 1))
	}
	if now := size(); now != first {
		t.Errorf("the file had %d bytes, and has %d", first, now)
	}
}

// TestForeignFile: it is put aside, and another one begins.
func TestForeignFile(t *testing.T) {
	for _, text := range []string{"somebody's notes", magic + `{"columns":["a"],"rings":[{"Rows":1000000000,"Seconds":1}]}`, magic, magic + "{}"} {
		path := filepath.Join(t.TempDir(), "database-1")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		var said error
		s := newSeries(dataKind, path, func(f *file, err error) {
			if errors.Is(err, errBadFile) {
				said = err
				if _, err := f.setAside(); err != nil {
					t.Error(err)
				}
			}
		})
		s.add(1, secondWith(monday, 1, 1))
		s.add(1, secondWith(monday+10, 1, 1))
		b, err := os.ReadFile(path + damaged)
		if said == nil || err != nil || string(b) != text || len(s.since(1, 0, monday+100)) != 1 {
			t.Errorf("%.30q: %v, aside lies %.30q (%v), and there are %v", text, said, b, err, s.since(1, 0, monday+100))
		}
	}
}

// TestDamagedValue: a value that a crash has cut is a gap.
func TestDamagedValue(t *testing.T) {
	path := filepath.Join(t.TempDir(), "database-1")
	s := testSeries(t, path)
	for i := range int64(3) {
		s.add(1, secondWith(monday+10*i, 1, 1))
	}
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.WriteAt([]byte{1, 2, 3}, s.file.rowOffset(s.file.head(), 1, monday+10)+50); err != nil {
		t.Fatal(err)
	}
	if all := s.since(1, 0, monday+100); len(all) != 2 || all[0].start != monday || all[1].start != monday+20 {
		t.Errorf("%v", all)
	}
}

// TestOtherColumns: another release's file goes on with what both know.
func TestOtherColumns(t *testing.T) {
	path := filepath.Join(t.TempDir(), "database-1")
	older := &kind{columns: []string{"reads", "gone", "clients"}}
	s := newSeries(older, path, func(_ *file, err error) {
		if err != nil {
			t.Error(err)
		}
	})
	s.add(3, row{start: monday, seconds: 900, values: []float64{1, 2, 3}})
	s = testSeries(t, path)
	s.add(3, secondWith(monday+900, 5, 6))
	all := s.since(3, 0, monday+10_000)
	if len(all) != 2 || all[0].values[reads] != 1 || all[0].values[clients] != 3 || all[1].values[reads] != 5 {
		t.Errorf("%v", all)
	}
}

// TestColumnsHaveNames: the names in a file are those of the constants.
func TestColumnsHaveNames(t *testing.T) {
	if len(dataKind.columns) != latencies+histogram.Buckets || len(machineKind.columns) != rewrites+1 {
		t.Errorf("%d and %d names for %d and %d columns", len(dataKind.columns), len(machineKind.columns), latencies+histogram.Buckets, rewrites+1)
	}
	for i, want := range map[int]string{lastUsed: "last_used", shardTime: "shard_us", keys: "keys", copied: "copied", cpuUser: "cpu_user", changes: "changes"} {
		if dataKind.columns[i] != want {
			t.Errorf("column %d is %s, want %s", i, dataKind.columns[i], want)
		}
	}
	for i, want := range map[int]string{idle: "idle", diskAvailable: "disk_available", machineResident: "resident", busyIRQ: "irq"} {
		if machineKind.columns[i] != want {
			t.Errorf("column %d is %s, want %s", i, machineKind.columns[i], want)
		}
	}
	for _, k := range []*kind{dataKind, machineKind} {
		if sorted := slices.Compact(slices.Sorted(slices.Values(k.columns))); len(sorted) != len(k.columns) {
			t.Errorf("two columns have one name: %s", strings.Join(sorted, " "))
		}
	}
}

// TestFill: what others have measured fills gaps, and replaces nothing that was seen whole.
func TestFill(t *testing.T) {
	s := testSeries(t, filepath.Join(t.TempDir(), "database-1"))
	s.add(1, row{start: monday, seconds: 4, values: make([]float64, len(dataKind.columns))})
	whole := secondWith(monday+10, 3, 3)
	whole.seconds = 10
	s.add(1, whole)
	theirs := []row{secondWith(monday, 7, 7), secondWith(monday+10, 7, 7), secondWith(monday+20, 7, 7), secondWith(monday+21, 7, 7)}
	for i := range theirs {
		theirs[i].seconds = 9
	}
	s.fill(1, theirs)
	all := s.since(1, 0, time.Now().Unix()+monday)
	if len(all) != 3 || all[0].values[reads] != 7 || all[1].values[reads] != 3 || all[2].values[reads] != 7 {
		t.Errorf("%v", all)
	}
}

// TestFillKeepsNewerRow checks that the newer of two rows with the same slot wins.
func TestFillKeepsNewerRow(t *testing.T) {
	s := testSeries(t, filepath.Join(t.TempDir(), "database-1"))
	later := monday + Rings[1].Seconds*int64(Rings[1].Rows)
	for _, start := range []int64{monday, later, monday} {
		s.fill(1, []row{secondWith(start, 1, 1)})
	}
	if len(s.since(1, later, later+1)) != 1 {
		t.Error("the newer row is lost")
	}
}
