package migration

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/simulation"
	"github.com/quorate/quorate/test/wire"
)

// fileWithLastTime returns an RDB file with the series s in Redis's layout. Its samples have the
// times 0, 20 and last, in this order.
func fileWithLastTime(t *testing.T, last uint64) []byte {
	addr, _ := e2e.StartNode(t)
	mustSucceed(t, addr, "TS.CREATE s ENCODING UNCOMPRESSED", "TS.MADD s 0 1 s 20 2 s 30 3")
	sample := func(time uint64) []byte {
		return binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(nil, time), math.Float64bits(3))
	}
	value, _, _ := bytes.Cut(e2e.Reply(t, addr, "DUMP", "s").Str, []byte("\xfa\x0dquorate-value"))
	if bytes.Count(value, sample(30)) != 1 {
		t.Fatalf("the last sample is not in %q", value)
	}
	return fileWithValue("s", bytes.Replace(value, sample(30), sample(last), 1))
}

// fileWithValue returns an RDB file with one key. value begins with its type.
func fileWithValue(key string, value []byte) []byte {
	return []byte("REDIS0010" + string(value[:1]) + string(rune(len(key))) + key + string(value[1:]) + rdbTrailer)
}

// Redis can store the samples of a destination out of order.
func TestImportSortsSamples(t *testing.T) {
	t.Parallel()
	addr, _ := startFromFile(t, "dump.rdb", fileWithLastTime(t, 10))
	awaitReplyWith(t, addr, "TS.RANGE s 1 + COUNT 1", ":10\r\n")
}

func TestImportSkipsValueThatItRejects(t *testing.T) {
	t.Parallel()
	_, p := startFromFile(t, "dump.rdb", fileWithLastTime(t, 1<<63), "--quorate-skip-unsupported", "yes")
	expectLogged(t, p, "TSDB-TYPE", 1)
}

func TestImportReplaysSeriesAsRedisDoes(t *testing.T) {
	t.Parallel()
	addr, _ := e2e.StartNode(t)
	followMock(t, addr, "REDIS0010"+rdbTrailer, respLines(
		"TS.INCRBY counter 1 TIMESTAMP 5", "TS.INCRBY counter 1", "TS.DECRBY counter 1 TIMESTAMP *",
		"TS.ADD s 1 5000", "TS.CREATE d", "TS.CREATERULE s d AGGREGATION sum 10", "TS.ADD s 2 77", "TS.ADD s 12 1"), nil)
	awaitReplyWith(t, addr, "TS.GET d", "77")
	if got := e2e.Reply(t, addr, "TS.GET", "d").Elems[1].Str; string(got) != "77" {
		t.Errorf("the bucket %s includes a sample from before its rule", got)
	}
	awaitReplyWith(t, addr, "INFO replication", "quorate_follow_failed_commands:2")
}

// Redis propagates only the first chunk of a cuckoo filter.
func TestImportReportsIncompleteCommands(t *testing.T) {
	t.Parallel()
	addr, _ := e2e.StartNode(t)
	mustSucceed(t, addr, "CF.ADD c item")
	header := e2e.Reply(t, addr, "CF.SCANDUMP", "c", "0").Elems[1].Str
	commands := wire.AppendCommand(respLines("TS.INCRBY s 1"), "CF.LOADCHUNK", "copy", "1", string(header))
	followMock(t, addr, "REDIS0010"+rdbTrailer, commands, nil)
	awaitReplyWith(t, addr, "INFO replication", "quorate_follow_failed_commands:2")

	_, p := startFromFile(t, "appendonly.aof", commands, "--appendonly", "yes")
	expectLogged(t, p, "only partly loaded", 1)
	expectLogged(t, p, "no timestamp", 1)
}

// requestFullSync makes a new connection a replica. As in Redis, the server sends empty lines to
// keep it alive until the reply is ready.
func requestFullSync(t *testing.T, conn *wire.Conn) {
	t.Helper()
	conn.Send("PSYNC", "?", "-1")
	e2e.Must(t, conn.Flush())
	e2e.Must(t, conn.SkipKeepAlives())
	reply, err := conn.Receive()
	if e2e.Must(t, err); !strings.HasPrefix(string(reply.Str), "FULLRESYNC") {
		t.Fatalf("got %q", reply.Raw)
	}
}

// Redis drops a rule if it receives a sample between the two halves.
func TestRuleBetweenShardsSynchronizesRedisAgain(t *testing.T) {
	t.Parallel()
	c := e2e.StartStandalone(t, "--quorate-replica-modules", "timeseries")
	e2e.Must(t, c.Divide(t.Context(), 4))
	addr := c.Addr(0)
	mustSucceed(t, addr, "TS.CREATE {a}s", "TS.CREATE {a}d", "TS.CREATE {b}d")
	for i, step := range [][]string{
		{"TS.CREATERULE {a}s {a}d AGGREGATION sum 10", "TS.CREATERULE {a}s {b}d AGGREGATION sum 10"},
		{"TS.MADD {a}s 1 1 {a}s 11 1 {a}s 21 1", "RENAME {a}s {a}renamed"},
		{"TS.DELETERULE {a}renamed {b}d", "RENAME {a}d {c}d"},
	} {
		requestFullSync(t, e2e.DialNode(t, c, 0))
		awaitReplyWith(t, addr, "INFO replication", "state=online")
		mustSucceed(t, addr, step[0], "EXISTS {a}s {a}d {b}d {a}renamed") // That waits for write-backs.
		expectLogged(t, c.Node(0), "disconnecting a replica", i)
		mustSucceed(t, addr, step[1], "EXISTS {a}s {a}d {b}d {c}d {a}renamed")
		expectLogged(t, c.Node(0), "between shards, which Redis cannot apply", i+1)
		awaitReplyWith(t, addr, "INFO replication", "connected_slaves:0")
	}
}

// The order matters if clients add samples during the restore.
func TestRestoreSendsDestinationsFirst(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		const pairs = 20
		c := e2e.StartStandalone(t, "--quorate-replica-modules", "timeseries", "--notify-keyspace-events", "Eg")
		e2e.Must(t, c.Divide(t.Context(), 4))
		source, _ := e2e.StartNode(t)
		for i := range pairs {
			s, d := fmt.Sprint("s", i), fmt.Sprint("d", i)
			mustSucceed(t, source, "TS.CREATE "+s, "TS.CREATE "+d, "TS.CREATERULE "+s+" "+d+" AGGREGATION sum 10")
		}
		events := e2e.DialNode(t, c, 0)
		e2e.Do(t, events, "SUBSCRIBE", "__keyevent@0__:restore")
		requestFullSync(t, e2e.DialNode(t, c, 0))
		awaitReplyWith(t, c.Addr(0), "INFO replication", "state=online")
		e2e.MustRun(t, []string{"restore", "--from", backUp(t, source), "--to", c.Addr(0)})
		for _, want := range strings.Repeat("d", pairs) + strings.Repeat("s", pairs) {
			event, err := events.Receive()
			e2e.Must(t, err)
			if key := event.Elems[2].Str; rune(key[0]) != want {
				t.Fatalf("%s was restored too early", key)
			}
		}
		expectLogged(t, c.Node(0), "between shards, which Redis cannot apply", 1)
	})
}
