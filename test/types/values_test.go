package types

import (
	"flag"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/test/wire"
)

var largeMiB = flag.Int("types.large", 2, "size of the large values in MiB")

const (
	padBytes  = 2 << 10
	maxGrowth = 1 << 19 // The limit on repetitions of "grow". The $n of changes starts here.
)

// recipe is a parsed data file: the commands of each role.
type recipe map[string][][]string

const template = `Write test/types/%s with at least these four lines:
	create COMMAND $key ...       (makes a small value)
	grow   COMMAND $key $n $pad   (is repeated until the value is large)
	change COMMAND $key $n        (modifies the value)
	read   COMMAND $key           (shows the whole content)
test/types/doc.go describes the format.`

func readRecipe(typeName string) (recipe, error) {
	path := "testdata/" + typeName + ".txt"
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("type %s has no data file: %w\n%s", typeName, err, fmt.Sprintf(template, path))
	}
	r, required := recipe{}, []string{"create", "grow", "change", "read"}
	for i, line := range strings.Split(string(text), "\n") {
		switch words := strings.Fields(line); {
		case len(words) == 0 || words[0][0] == '#':
		case len(words) == 1 || words[0] != "random" && !slices.Contains(required, words[0]):
			return nil, fmt.Errorf("%s:%d: want create, grow, change, read or random, and a command", path, i+1)
		default:
			r[words[0]] = append(r[words[0]], words[1:])
		}
	}
	for _, role := range required {
		if r[role] == nil {
			return nil, fmt.Errorf("type %s has no %q line\n%s", typeName, role, fmt.Sprintf(template, path))
		}
	}
	return r, nil
}

func TestMissingDataFile(t *testing.T) {
	const want = "Write test/types/testdata/Unwritten.txt"
	if _, err := readRecipe("Unwritten"); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %q", err, want)
	}
}

// commands returns the commands of a role, with the placeholders replaced.
func (r recipe) commands(role, key string, n int) (all [][]string) {
	for _, words := range r[role] {
		args := slices.Clone(words)
		for i, arg := range args {
			if strings.Contains(arg, "$pad") {
				arg = strings.ReplaceAll(arg, "$pad", pad(n))
			}
			args[i] = strings.ReplaceAll(strings.ReplaceAll(arg, "$n", strconv.Itoa(n)), "$key", key)
		}
		all = append(all, args)
	}
	return all
}

// changes returns the commands of the nth change.
func (r recipe) changes(key string, n int) [][]string { return r.commands("change", key, maxGrowth+n) }

func pad(n int) string {
	random, b := rand.NewPCG(uint64(n), 0), make([]byte, padBytes)
	for i := range b {
		b[i] = 'a' + byte(random.Uint64()%26)
	}
	return string(b)
}

// A value is the small or the large test value of a type.
type value struct {
	recipe
	typeName string
	typ      *keyspace.ObjectType // Nil for Redis's types.
	large    bool
	key      string     // Unique among the values. It also names the subtests.
	build    [][]string // The commands that create the value at key.
	dump     string

	// after[n] is the state after the first n changes. It comes from a value that was never cloned
	// or decoded, so it is the reference for all checks.
	after [4]state
}

type values []*value

func (vs values) each(t *testing.T, check func(*testing.T, *value)) {
	for _, v := range vs {
		t.Run(v.key, func(t *testing.T) { check(t, v) })
	}
}

func newValues(t *testing.T, typeName string, typ *keyspace.ObjectType) (small, large *value) {
	r, err := readRecipe(typeName)
	if err != nil {
		t.Fatal(err)
	}
	small = &value{recipe: r, typeName: typeName, typ: typ, key: typeName + "/small"}
	large = &value{recipe: r, typeName: typeName, typ: typ, key: typeName + "/large", large: true}
	small.prepare(t)
	large.prepare(t)
	return small, large
}

// prepare runs the recipe, and records the results.
func (v *value) prepare(t *testing.T) {
	m := newMachine(t)
	v.build = v.commands("create", v.key, 0)
	run(t, m, v.build)
	expect(t, m, v.typeName, "TYPE", v.key)
	for n := 1; v.large && m.entry(t, v.key).MemUsage() <= *largeMiB<<20; n++ {
		grow := v.commands("grow", v.key, n)
		run(t, m, grow)
		v.build = append(v.build, grow...)
		// Give up early if the value grows too slowly to reach its size.
		if size := m.entry(t, v.key).MemUsage(); n >= 4096 && size/n < *largeMiB<<20/maxGrowth {
			t.Fatalf("%s: MemUsage is only %d after %d repetitions of grow", v.key, size, n)
		}
	}
	v.dump = string(must(t, m, "DUMP", v.key).Str)
	v.after[0] = v.stateAt(t, m, v.key)
	for n := 1; n < len(v.after); n++ {
		run(t, m, v.changes(v.key, n))
		if v.after[n] = v.stateAt(t, m, v.key); v.after[n].replies == v.after[n-1].replies {
			t.Fatalf("%s: the read commands do not show change %d", v.key, n)
		}
	}
}

// A database is a state machine in this process, or a server.
type database interface {
	do(t *testing.T, args ...string) wire.Reply
	digest(t *testing.T, key string) string
}

// state summarizes the content of a key.
type state struct {
	typeName string
	replies  uint32 // A checksum of the replies to the read commands.
	start    string // The beginning of these replies, for messages.
	digest   string // As from DEBUG DIGEST-VALUE. It covers the encoding, and whether the key expires.
}

func (v *value) stateAt(t *testing.T, db database, key string) state {
	t.Helper()
	s, sum := state{typeName: string(must(t, db, "TYPE", key).Str)}, crc32.NewIEEE()
	var add func(wire.Reply)
	add = func(r wire.Reply) {
		sum.Write([]byte{r.Kind, byte(len(r.Elems))})
		sum.Write(r.Str)
		if len(s.start) < 200 && len(r.Elems) == 0 {
			s.start += fmt.Sprintf("%.40q ", r.Str)
		}
		for _, e := range r.Elems {
			add(e)
		}
	}
	if s.typeName == v.typeName {
		for _, args := range v.commands("read", key, 0) {
			add(must(t, db, args...))
		}
	}
	s.replies, s.digest = sum.Sum32(), db.digest(t, key)
	return s
}

// want fails the test unless key has the given state. what describes the key.
func (v *value) want(t *testing.T, db database, key string, want state, what string) {
	t.Helper()
	if got := v.stateAt(t, db, key); got != want {
		if got.digest == want.digest {
			what += " (the encodings are equal, so check whether the encoding omits a field)"
		}
		t.Fatalf("%s:\n got %+v\nwant %+v", what, got, want)
	}
}

// put stores the value at key. For a large value, this is much faster than its commands.
func (v *value) put(t *testing.T, db database, key string) {
	t.Helper()
	must(t, db, "RESTORE", key, "0", v.dump, "REPLACE")
}

// script returns an EVAL that declares key, runs commands and then increments an undeclared key.
func script(key string, commands [][]string, undeclared string) []string {
	args := []string{"EVAL", "", "1", key, undeclared}
	for _, c := range commands {
		first := len(args) - 3
		args[1] += fmt.Sprintf("redis.call(unpack(ARGV, %d, %d)) ", first, first+len(c)-1)
		args = append(args, c...)
	}
	args[1] += "return redis.call('INCR', ARGV[1])"
	return args
}

func must(t *testing.T, db database, args ...string) wire.Reply {
	t.Helper()
	r := db.do(t, args...)
	if r.IsError() {
		t.Fatalf("%.40q: %s", args[:min(len(args), 6)], r.Str)
	}
	return r
}

func run(t *testing.T, db database, commands [][]string) {
	t.Helper()
	for _, args := range commands {
		must(t, db, args...)
	}
}

func expect(t *testing.T, db database, want string, args ...string) {
	t.Helper()
	if got := must(t, db, args...).Str; string(got) != want {
		t.Fatalf("%.40q: got %.80q, want %.80q", args, got, want)
	}
}

// refused fails the test unless the command replies with an error that contains want.
func refused(t *testing.T, db database, want string, args ...string) {
	t.Helper()
	if r := db.do(t, args...); !r.IsError() || !strings.Contains(string(r.Str), want) {
		t.Fatalf("%.40q: got %.200q, want an error with %q", args, r.Str, want)
	}
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
