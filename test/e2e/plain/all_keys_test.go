package plain

import (
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/simulation"
)

// inMulti returns the steps of a transaction whose commands are separated by semicolons.
func inMulti(commands, reply string) [][2]string {
	steps := [][2]string{{"MULTI", "OK"}}
	for command := range strings.SplitSeq(commands, "; ") {
		steps = append(steps, [2]string{command, "QUEUED"})
	}
	return append(steps, [2]string{"EXEC", reply})
}

func TestOperationsOnAllKeys(t *testing.T) {
	onPlainTopologies(t, func(t *testing.T, c *harness.Cluster, node, _ int) {
		conn := e2e.DialNode(t, c, node)
		for _, tx := range [][2]string{
			{"MSET a 1 b 2 c 3 d 4; DBSIZE; DEL a b c; KEYS *; RANDOMKEY; SCAN 0 COUNT 100", "[OK 4 3 [d] d [0 [d]]]"},
			{"SET t 5 PX 1; DBSIZE; DBSIZE; DBSIZE; INCR t; DEL t", "[OK 2 2 2 6 1]"},
			{"SET a 1; SWAPDB 0 1; DBSIZE; SET b 2; SELECT 1; MGET a d; DBSIZE; SELECT 0", "[OK OK 0 OK OK [1 4] 2 OK]"},
			{"EVAL redis.call('swapdb',0,1)return(redis.call('mget','a','d')) 0; DBSIZE", "[[1 4] 2]"},
			{"EVAL redis.call('flushdb')redis.call('mset','b',5,'c',6)return(redis.call('dbsize')) 1 a", "[2]"},
			{"EXISTS a d; FLUSHDB; SCAN 0; SELECT 1; GET b; FLUSHALL; DBSIZE; SELECT 0", "[0 OK [0 []] OK 2 OK 0 OK]"},
			{"MSET a 1 b 2 c 3 d 4; EVAL while(redis.call('dbsize')>0)do(redis.call)('del',redis.call('randomkey'))end 0; DBSIZE", "[OK "},
			{"SETRANGE a 99999 x; SETRANGE b 99999 x; SETRANGE c 99999 x; DBSIZE", "[100000 100000 100000 3]"},
			{"APPEND a y; APPEND b y; APPEND c y; SET {b}1 1; DBSIZE; DEL c; DBSIZE", "[100001 100001 100001 OK 4 1 3]"},
			{"FLUSHDB; TS.ADD a 0 1; TS.CREATE b; TS.CREATERULE a b AGGREGATION sum 2; RPUSH l c d; MSET c 2 d 1", "[OK 0 OK OK 2 OK]"},
			{"SWAPDB 0 1; SELECT 1; TS.ADD a 5 1; SORT l BY * STORE o; LRANGE o 0 -1", "[OK OK 5 2 [d c]]"},
			{"TS.RANGE b - +", "[[[0 1]]]"},
		} {
			expectSteps(t, conn, inMulti(tx[0], tx[1]))
		}
	})
}

func TestLargeTransferIsReported(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		conn := e2e.DialNode(t, startPlainShards(t, 4), 1)
		expectSteps(t, conn, [][2]string{
			{"SETRANGE {a}big 2999999 x", "3000000"}, {"SETRANGE {b}big 1999999 x", "2000000"}, {"CONFIG SET slowlog-log-slower-than 0", "OK"},
			{"EVAL return(redis.call('append',KEYS[2],'y')) 2 {a}big {b}big", "2000001"},
		})
		log, err := conn.Do("SLOWLOG", "GET")
		e2e.Must(t, err)
		for _, want := range []string{"bytes between shards:\r\n$6\r\n{b}big", "such as {b}"} {
			if !strings.Contains(string(log.Raw), want) {
				t.Errorf("SLOWLOG lacks %q: %q", want, log.Raw)
			}
		}
	})
}

// A transaction that reads a key and then changes it invalidates its own client's copy, whether the
// value is transferred or stays in its shard.
func TestTransactionInvalidatesItsOwnReads(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		c := startPlainShards(t, 4)
		for _, offset := range []string{"1", "99999"} {
			conn := e2e.DialNode(t, c, 1)
			for _, line := range []string{"SETRANGE b " + offset + " x", "SETRANGE a " + offset + " x", "HELLO 3", "CLIENT TRACKING ON"} {
				e2e.Do(t, conn, strings.Fields(line)...)
			}
			for _, step := range inMulti("STRLEN a; STRLEN b; APPEND a y; APPEND b y", "") {
				conn.Send(strings.Fields(step[0])...)
			}
			e2e.Must(t, conn.Flush())
			for seen := ""; !strings.Contains(seen, "\na\r") || !strings.Contains(seen, "\nb\r"); {
				reply, err := conn.Receive()
				e2e.Must(t, err)
				seen += string(reply.Raw)
			}
		}
	})
}

// A reservation gets the room that it would have on one shard.
func TestReservationsAcrossShards(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		c := e2e.StartStandalone(t)
		e2e.Must(t, c.Divide(t.Context(), 4))
		conn := e2e.DialNode(t, c, 0)
		expectSteps(t, conn, [][2]string{{"CONFIG SET maxmemory 8mb", "OK"}, {"SETRANGE a 4999999 x", "5000000"}, {"BF.RESERVE b 0.01 100000", "OK"}})
		expectSteps(t, conn, inMulti("BF.ADD b x; BF.ADD {b}f x; SETRANGE a 8999999 x", "[1 1 9000000]"))
		expectSteps(t, conn, [][2]string{{"FLUSHDB", "OK"}, {"SETRANGE b 4999999 x", "5000000"}})
		expectSteps(t, conn, inMulti("FLUSHDB; BF.RESERVE c 0.01 3500000", "[OK OK]"))
	})
}
