package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/fsm/catalog"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/internal/staging"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/test/seeds"
)

const stageID = 7

// stagedStream returns a stream with copies of a shard's keys.
func stagedStream(g *lendingGroup, db int, keys ...string) []byte {
	var b bytes.Buffer
	e := staging.NewEncoder(&b, &staging.Definitions{})
	for _, key := range keys {
		value := keyspace.NewString([]byte("new"))
		if found := g.lead.ks.DB(0).Find(hashslot.Of([]byte(key)), []byte(key)); found != nil {
			value = found.Clone()
		}
		_ = e.Key(db, &rdb.Record{Key: []byte(key), Value: value, Idle: -1, Freq: -1}) // Close repeats the error.
	}
	if err := e.Close(); err != nil {
		g.t.Fatal(err)
	}
	return b.Bytes()
}

// stage begins a restore, and returns the reply to its stream.
func (g *lendingGroup) stage(stream []byte) string {
	g.apply(lendingNow, AbortStage(stageID).Op(), BeginStage(stageID).Op())
	return g.apply(lendingNow, WriteStage(stageID, 0, stream).Op())
}

// A replica can continue from a snapshot after any entry, even in the middle of a record or a value.
func TestRestoreSurvivesSnapshots(t *testing.T) {
	g, r := lendingGroups(t, Options{Cluster: true})[0], rand.New(rand.NewPCG(seeds.New(t), 0))
	keys, text := []string{g.key("s"), g.key("l"), g.key("x"), g.key("small")}, strings.Repeat("v", 100_000)
	for i := range 12 {
		g.apply(lendingNow, step(t, 0, "APPEND", keys[0], text), step(t, 0, "RPUSH", keys[1], text),
			step(t, 0, "XADD", keys[2], "IDMP", "p", fmt.Sprint(i), "*", "f", text), step(t, 0, "INCR", keys[3]))
	}
	read := func() string {
		return g.apply(lendingNow, step(t, 0, "MGET", keys[0], keys[3], g.key("old")), step(t, 0, "LRANGE", keys[1], "0", "-1"),
			step(t, 0, "XADD", keys[2], "IDMP", "p", "3", "*", "f", "again"), step(t, 0, "XLEN", keys[2]))
	}
	want, stream := read(), stagedStream(g, 0, keys...)
	g.apply(lendingNow, step(t, 0, "FLUSHALL"), step(t, 0, "SET", g.key("old"), "1"), BeginStage(stageID).Op())
	for at := 0; at < len(stream); {
		g.want(lendingNow, SwitchStage(stageID, 1, false), "-"+ErrStageGone+"\r\n")
		piece := stream[at:min(len(stream), at+1+r.IntN(staging.MaxWrite))]
		for range 2 {
			g.want(lendingNow, WriteStage(stageID, uint64(at), piece).Op(), "+OK\r\n")
		}
		at += len(piece)
		g.restart()
	}
	for g.want(lendingNow, SwitchStage(stageID, 1, false), "+OK\r\n"); g.lead.Staging().Loading(); {
		if g.restart(); g.lead.KeyLoans.AllLocked() == 0 {
			t.Fatal("the keys are not locked during the load")
		}
		g.run(lendingNow, AbortStage(stageID).Op(), LoadStage(stageID).Op())
	}
	g.restart()
	if st := g.far.Staging().Status(stageID); read() != want || st.Counts != (staging.Counts{Keys: 4}) || g.lead.KeyLoans.Open() > 0 {
		t.Errorf("the data differs, or is still locked: %+v", st)
	}
}

// The coordinating shard commits only if every participant can follow.
func TestSwitchNeedsAllShards(t *testing.T) {
	for name, spoil := range map[string]Op{"": Tick(), "aborted": AbortStage(stageID).Op(), "replaced": BeginStage(8).Op()} {
		shards := lendingGroups(t, Options{Cluster: true})
		lender, home, tx := shards[0], shards[2], Across{ID: "tx", Node: "n", Home: 3}
		for _, g := range []*lendingGroup{lender, home} {
			g.stage(stagedStream(g, 0, g.key("k")))
		}
		lender.apply(lendingNow, spoil)
		loan := lender.lend(lendingNow, tx, AllKeys(hashslot.Of([]byte(lender.key("k")))))
		lender.want(lendingNow, AbortStage(stageID).Op(), "-"+errStageLocked+"\r\n")
		home.across(lendingNow, tx, []Loan{loan}, TxRan, SwitchStage(stageID, 2, false))
		number, changed := home.lead.KeyLoans.Owed(tx.ID, loan.Group)
		lender.run(lendingNow, TakeBack(tx.ID, number, changed))
		if a, b := home.far.Staging().Loading(), lender.far.Staging().Loading(); a != b || a != (name == "") {
			t.Errorf("%q: the shards have switched: %v and %v", name, a, b)
		}
	}
}

// TestRestoredKeyReplacesStream restores a key in a shard that still has a dropped capture's stream
// there. The streams that share only its name or its database must keep their entries.
func TestRestoredKeyReplacesStream(t *testing.T) {
	c := newCaptureShards(t)
	master, g := c.shards[0], c.shards[1]
	others := []*catalog.Capture{{DB: 1, Name: c.def.Name}, {Name: g.key("other")}}
	for _, def := range others {
		def.Keep = catalog.DefaultKeep
		master.run(c.now, defineCapture(master.lead, c.now, def)...)
	}
	g.run(c.now, HearCatalog(master.lead.Catalog()).Op())
	read := func(def *catalog.Capture) string {
		return g.run(c.now, step(t, def.DB, "XRANGE", def.Name, "-", "+", "COUNT", "1"))
	}
	before := []string{read(others[0]), read(others[1])}
	g.stage(stagedStream(master, 0, c.def.Name)) // The value is a string, because master lacks the key.
	c.now++
	g.run(c.now, SwitchStage(stageID, 1, false), LoadStage(stageID).Op())
	g.want(c.now, step(t, 0, "GET", c.def.Name), "$3\r\nnew\r\n")
	for i, def := range others {
		if got := read(def); got != before[i] || !strings.Contains(got, "created") {
			t.Errorf("%q in database %d begins with %q, want %q", def.Name, def.DB, got, before[i])
		}
	}
}

// Whatever would fail during the load is refused while it is staged.
func TestBadStreamsAreNeverReady(t *testing.T) {
	shards := lendingGroups(t, Options{Cluster: true})
	g := shards[0]
	var library bytes.Buffer
	_ = staging.NewEncoder(&library, &staging.Definitions{Libraries: []string{"no code"}}).Close() // A buffer cannot fail.
	good := stagedStream(g, 0, g.key("k"))
	bad := [][]byte{stagedStream(g, 0, shards[1].key("k")), stagedStream(g, keyspace.Aside, g.key("k")), library.Bytes()}
	for i := bytes.Index(good, []byte("REDIS")) - staging.HeadSize; i < len(good); i++ {
		damaged := slices.Clone(good)
		damaged[i] ^= 0x41
		bad = append(bad, damaged, good[:i], good[i:])
	}
	for _, stream := range bad {
		if g.stage(stream); g.far.Staging().ready() != 0 {
			t.Errorf("accepted %q", stream)
		}
	}
	if reply := g.stage(good); g.far.Staging().ready() == 0 {
		t.Errorf("the good stream gets %q", reply)
	}
}

// A full disk does not change what a replica stages, but a spool that cannot be read stops it.
func TestSpoolFailures(t *testing.T) {
	var file *os.File
	g := lendingGroups(t, Options{Cluster: true})[0]
	g.lead.spools = func() (staging.File, error) { return os.Open(os.DevNull) } // It is read-only.
	g.far.spools = func() (_ staging.File, err error) {
		file, err = os.CreateTemp(t.TempDir(), "")
		return file, err
	}
	g.stage(stagedStream(g, 0, g.key("k")))
	g.want(lendingNow, SwitchStage(stageID, 1, false), "+OK\r\n")
	head := Header{Rules: g.far.level, Applied: g.far.index, Chain: g.far.chain}
	entry, _ := AppendUnit(AppendHeader(nil, head), &Unit{Ops: []Op{LoadStage(stageID).Op()}}, 0, 0, 0)
	if err := errors.Join(file.Truncate(0), g.far.Apply(g.far.index+1, entry, nil)); !errors.Is(err, staging.ErrRead) {
		t.Errorf("got %v", err)
	}
}

// The check that the data fits must predict the memory that eviction will see.
func TestStagedMemoryIsPredicted(t *testing.T) {
	g := lendingGroups(t, Options{Cluster: true})[0]
	var b bytes.Buffer
	e := staging.NewEncoder(&b, &staging.Definitions{})
	for i := range 500 { // Close repeats any error.
		key, value := []byte(g.key(fmt.Sprint(i))), bytes.Repeat([]byte("v"), i%70)
		_ = e.Key(0, &rdb.Record{Key: key, Value: keyspace.NewString(value), ExpireAt: int64(i%3) * lendingNow, Idle: -1, Freq: -1})
		_ = e.Hidden(staging.Hidden{Key: keyspace.AsideKey(hashslot.Tag(hashslot.Of(key)), 9, key), Value: value, ExpireAt: 2 * lendingNow})
	}
	if err := e.Close(); err != nil {
		t.Fatal(err)
	}
	g.stage(b.Bytes())
	predicted := g.lead.Staging().Status(stageID).Memory
	g.run(lendingNow, SwitchStage(stageID, 1, false), LoadStage(stageID).Op())
	if used := g.lead.ks.Used(); used == 0 || max(used-predicted, predicted-used) > used/100 {
		t.Errorf("predicted %d bytes, used %d", predicted, used)
	}
}
