package cost

import (
	"slices"
	"strings"
)

// Case is an operation that can be repeated. Semicolons separate its commands, and spaces separate
// their arguments. The commands may contain these variables:
//
//	$a $b     large keys in different shards
//	$c $d     initially missing keys in the slots of $a and $b
//	$e        an initially missing key in a third shard
//	$n $bytes the number of elements, and their total size
//	$i        a number that increases with every call or element
//	$random   an incompressible element
//	$reply    the last reply to Before, or its first element
type Case struct {
	Name          string
	Run           string
	Wake          string // If set, Run blocks until another client sends these commands.
	Before, After string // These commands surround every call, and are not measured.
}

// Dataset describes a large value, and the cases that use two copies of it.
type Dataset struct {
	Name, Type string // Type is the reply of TYPE.
	Bounded    bool   // The type has no large values.
	Cases      []Case

	create       string
	add, element string // a command, and its arguments for each element
	single       bool   // The command adds only one element.
	weight       int    // If set, each element counts as this many.
	limit        int    // If set, the type allows no larger $n.
}

// each returns one case for each command.
func each(commands ...string) (cases []Case) {
	for _, c := range commands {
		cases = append(cases, Case{Name: strings.Fields(c)[0], Run: c})
	}
	return cases
}

// around is like each, for commands that need preparation or cleanup.
func around(before, after string, commands ...string) []Case {
	cases := each(commands...)
	for i := range cases {
		cases[i].Before, cases[i].After = before, after
	}
	return cases
}

// pairs returns transactions of two reads, of two writes, and of one of each, on $a and $b.
func pairs(read, write string) (cases []Case) {
	for _, p := range [][2]string{{read, read}, {write, write}, {read, write}} {
		cases = append(cases, Case{
			Name: strings.Fields(p[0])[0] + "," + strings.Fields(p[1])[0],
			Run:  "MULTI;" + p[0] + ";" + strings.NewReplacer("$a", "$b", "$c", "$d").Replace(p[1]) + ";EXEC",
		})
	}
	return cases
}

// withRules surrounds cases with compaction rules from $a to $c, and from $b to $d.
func withRules(cases []Case) []Case {
	for i := range cases {
		cases[i].Before = "TS.CREATE $c; TS.CREATERULE $a $c AGGREGATION avg 10;" +
			"TS.CREATE $d; TS.CREATERULE $b $d AGGREGATION avg 10"
		cases[i].After = "TS.DELETERULE $a $c; TS.DELETERULE $b $d; DEL $c $d"
	}
	return cases
}

const (
	copies  = "COPY $a $c REPLACE; COPY $b $d REPLACE"
	script  = "return {redis.call('HGET', KEYS[1], 'f'), redis.call(ARGV[1], KEYS[2], unpack(ARGV, 2))}"
	library = "#!lua name=cost\nlocal function f(KEYS, ARGV) " + script + " end\n" +
		"redis.register_function('write', f)\n" +
		"redis.register_function{function_name='read', callback=f, flags={'no-writes'}}"
)

// Datasets contains all cases.
var Datasets = []Dataset{
	{Name: "string", Type: "string", add: "APPEND $a", element: strings.Repeat("$random", 100), single: true, weight: 100,
		Cases: slices.Concat(
			pairs("GETRANGE $a 0 9", "SETRANGE $a 0 $i"),
			pairs("GETBIT $a 7", "SETBIT $a 7 1"),
			pairs("TTL $a", "EXPIRE $a 100000"),
			each("EXISTS $a $b", "TOUCH $a $b", "MGET $a $b", "MSETNX $a x $b x", "LCS $a $d LEN",
				"BITOP OR $e $a $b", "COPY $a $d REPLACE", "WATCH $a $b; MULTI; INCR $e; EXEC",
				"MIGRATE 127.0.0.1 $port $empty 0 60000 COPY REPLACE KEYS $a $b"),
			around(copies, "", "DEL $c $d", "UNLINK $c $d", "MSET $c x $d x", "MSETEX 2 $c x $d x EX 1000"),
			around("COPY $a $c", "DEL $d", "RENAME $c $d", "RENAMENX $c $d"))},
	{Name: "list", Type: "list", add: "RPUSH $a", element: "$random", Cases: slices.Concat(
		pairs("LINDEX $a 0", "LPUSH $a x"),
		around("RPUSH $a x", "", "BLPOP $a $b 0", "BRPOP $a $b 0", "LMPOP 2 $a $b RIGHT", "BLMPOP 0 2 $a $b RIGHT",
			"LMOVE $a $b RIGHT LEFT", "BLMOVE $a $b RIGHT LEFT 0", "RPOPLPUSH $a $b", "BRPOPLPUSH $a $b 0"),
		around("RPUSH $a x y", "", "LMOVEM $a $b RIGHT LEFT COUNT 2 BULK", "BLMOVEM $a $b RIGHT LEFT 0 COUNT 2 BULK"),
		each("SORT $a BY nosort STORE $d", "SORT_RO $a ALPHA LIMIT 0 1 GET $d*"),
		[]Case{
			{Name: "reverse BRPOP", Before: "RPUSH $b x", Run: "BRPOP $b $a 0"},
			{Name: "reverse LMOVE", Before: "RPUSH $b x", Run: "LMOVE $b $a RIGHT LEFT"},
			{Name: "blocked BRPOP", Before: "RPUSH $a x", Run: "BRPOP $c $d 0",
				Wake: "MULTI; RENAME $a $c; RENAME $b $d; EXEC", After: "RENAME $c $a; RENAME $d $b"},
			{Name: "blocked BLMOVE", Before: "RPUSH $a x", Run: "BLMOVE $c $b RIGHT LEFT 0",
				Wake: "RENAME $a $c", After: "RENAME $c $a"},
			{Name: "ONCE", Before: "RPUSH $a x", Run: "ONCE $a$i LMOVE $a $b RIGHT LEFT"},
			{Name: "FENCE", Before: "RPUSH $a x; LEASE ACQUIRE $e owner 600000",
				Run: "FENCE $e $reply LMOVE $a $b RIGHT LEFT", After: "LEASE RELEASE $e $reply"},
		})},
	{Name: "hash", Type: "hash", create: "HSET $a f 1", add: "HSET $a", element: "$i $random", Cases: slices.Concat(
		pairs("HGET $a f", "HINCRBY $a f 1"),
		[]Case{
			{Name: "with DBSIZE", Run: "MULTI; HINCRBY $a f 1; HINCRBY $b f 1; DBSIZE; EXEC"},
			{Name: "with SCRIPT LOAD", Run: "MULTI; HINCRBY $a f 1; HINCRBY $b f 1; SCRIPT LOAD $script; EXEC"},
			{Name: "with a lease", Before: "LEASE ACQUIRE $c owner 600000; LEASE ACQUIRE $d owner 600000",
				Run: "MULTI; HINCRBY $a f 1; HINCRBY $b f 1; GET $c; GET $d; EXEC", After: "DEL $c $d"},
		},
		each("EVAL $script 2 $a $b HINCRBY f 1", "EVAL_RO $script 2 $a $b HGET f"),
		around("SCRIPT LOAD $script", "", "EVALSHA $reply 2 $a $b HINCRBY f 1", "EVALSHA_RO $reply 2 $a $b HGET f"),
		around("FUNCTION LOAD REPLACE $library", "", "FCALL write 2 $a $b HINCRBY f 1", "FCALL_RO read 2 $a $b HGET f"))},
	{Name: "set", Type: "set", add: "SADD $a", element: "$random", Cases: slices.Concat(
		pairs("SISMEMBER $a x", "SADD $a $i"),
		around("SADD $a $i", "", "SMOVE $a $b $i"),
		each("SDIFF $a $b", "SDIFFCARD 2 $a $b", "SDIFFSTORE $e $a $b", "SINTER $a $b", "SINTERCARD 2 $a $b",
			"SINTERSTORE $e $a $b", "SUNION $a $b", "SUNIONCARD 2 $a $b", "SUNIONSTORE $e $a $b"))},
	{Name: "zset", Type: "zset", add: "ZADD $a", element: "$i $random", Cases: slices.Concat(
		pairs("ZRANGE $a 0 1", "ZINCRBY $a 1 x"),
		[]Case{{Name: "two ZRANGESTORE", Run: "MULTI; ZRANGESTORE $c $a 0 1; ZRANGESTORE $d $b 0 1; EXEC"}},
		around("ZADD $a $i $i", "", "BZPOPMIN $a $b 0", "BZPOPMAX $a $b 0", "ZMPOP 2 $a $b MIN", "BZMPOP 0 2 $a $b MAX"),
		each("ZDIFF 2 $a $b", "ZDIFFSTORE $e 2 $a $b", "ZINTER 2 $a $b", "ZINTERCARD 2 $a $b",
			"ZINTERSTORE $e 2 $a $b", "ZUNION 2 $a $b", "ZUNIONSTORE $e 2 $a $b", "ZRANGESTORE $d $a 0 1"))},
	{Name: "geo", Type: "zset", create: "GEOADD $a 50 50 x", add: "GEOADD $a", element: "1.$i 1 $random", Cases: slices.Concat(
		pairs("GEOPOS $a x", "GEOADD $a 2.$i 2 y"),
		each("GEORADIUS $a 50 50 1 km STORE $d", "GEORADIUSBYMEMBER $a x 1 km STORE $d",
			"GEOSEARCHSTORE $d $a FROMMEMBER x BYRADIUS 1 km"))},
	{Name: "stream", Type: "stream", create: "XGROUP CREATE $a g 0 MKSTREAM",
		add: "XADD $a", element: "* f $random", single: true, Cases: slices.Concat(
			pairs("XRANGE $a - + COUNT 1", "XADD $a * f x"),
			each("XREAD COUNT 1 STREAMS $a $b 0 0", "XREADGROUP GROUP g c COUNT 1 STREAMS $a $b > >"),
			[]Case{
				{Name: "idle XREAD", Run: "XREAD STREAMS $a $b $ $"},
				{Name: "pending XREADGROUP", Run: "XREADGROUP GROUP g c COUNT 1 STREAMS $a $b 0 0"},
				{Name: "blocked XREAD", Run: "XREAD BLOCK 0 STREAMS $a $b $ $", Wake: "XADD $a * f x"},
				{Name: "blocked XREADGROUP", Before: "XGROUP SETID $a g $; XGROUP SETID $b g $",
					Run: "XREADGROUP GROUP g c BLOCK 0 STREAMS $a $b > >", Wake: "XADD $a * f x"},
			})},
	{Name: "json", Type: "ReJSON-RL", create: `JSON.SET $a $ {"n":0,"list":[]}`,
		add: "JSON.ARRAPPEND $a $.list", element: `"$random"`, Cases: slices.Concat(
			pairs("JSON.GET $a $.n", "JSON.NUMINCRBY $a $.n 1"),
			each("JSON.MGET $a $b $.n", "JSON.MSET $a $.n 1 $b $.n 1"))},
	{Name: "hyperloglog", Type: "string", Bounded: true, create: "PFADD $a x", Cases: slices.Concat(
		pairs("PFCOUNT $a", "PFADD $a $i"), each("PFCOUNT $a $b", "PFMERGE $e $a $b"))},
	{Name: "bloom", Type: "MBbloom--", create: "BF.RESERVE $a 0.01 $bytes", add: "BF.MADD $a", element: "$i",
		Cases: pairs("BF.EXISTS $a x", "BF.ADD $a $i")},
	{Name: "cuckoo", Type: "MBbloomCF", create: "CF.RESERVE $a $bytes", add: "CF.INSERT $a ITEMS", element: "$i",
		Cases: pairs("CF.EXISTS $a x", "CF.ADD $a $i")},
	{Name: "cms", Type: "CMSk-TYPE", create: "CMS.INITBYDIM $a $n 12", add: "CMS.INCRBY $a", element: "$i 1",
		Cases: slices.Concat(pairs("CMS.QUERY $a x", "CMS.INCRBY $a x 1"), each("CMS.MERGE $a 1 $b"))},
	{Name: "topk", Type: "TopK-TYPE", create: "TOPK.RESERVE $a 10 $n 6 0.9", add: "TOPK.ADD $a", element: "$i",
		Cases: pairs("TOPK.QUERY $a x", "TOPK.INCRBY $a x 1")},
	{Name: "tdigest", Type: "TDIS-TYPE", create: "TDIGEST.CREATE $a COMPRESSION $n", limit: 25_000,
		add: "TDIGEST.ADD $a", element: "$i $i.1 $i.2 $i.3",
		Cases: slices.Concat(pairs("TDIGEST.MAX $a", "TDIGEST.ADD $a $i"), each("TDIGEST.MERGE $e 2 $a $b OVERRIDE"))},
	{Name: "timeseries", Type: "TSDB-TYPE", create: "TS.CREATE $a ENCODING UNCOMPRESSED",
		add: "TS.MADD", element: "$a ${i}0 $i $a ${i}1 $i $a ${i}2 $i", Cases: slices.Concat(
			pairs("TS.GET $a", "TS.ADD $a ${i}0 1"),
			pairs("TS.INFO $a", "TS.ALTER $a LABELS n $i"),
			each("TS.MADD $a ${i}0 1 $b ${i}0 1"),
			withRules(pairs("TS.RANGE $c - + LATEST", "TS.INCRBY $a 1 TIMESTAMP ${i}0")),
			withRules([]Case{
				{Name: "LATEST beside a write", Run: "MULTI; TS.GET $c LATEST; TS.INFO $d; SET $e 1; EXEC"},
				{Name: "unused rules", Run: "MULTI; PERSIST $a; TS.GET $c; TS.GET $b; SET $e 1; EXEC"},
				{Name: "watched rules", Run: "WATCH $c $d; MULTI; TS.ADD $a ${i}0 1; TS.ADD $b ${i}0 1; EXEC"},
				{Name: "changed rules", Run: "MULTI; TS.DELETERULE $a $c; TS.DELETERULE $b $d;" +
					"TS.CREATERULE $a $c AGGREGATION sum 10; TS.CREATERULE $b $d AGGREGATION sum 10; EXEC"},
			}),
			around("TS.CREATERULE $a $b AGGREGATION avg 1", "TS.DELETERULE $a $b", "TS.ADD $a ${i}0 1"),
			around("", "TS.DELETERULE $a $b", "TS.CREATERULE $a $b AGGREGATION avg 10"),
			around("TS.CREATERULE $a $b AGGREGATION avg 10", "", "TS.DELETERULE $a $b"))},
	{Name: "vectorset", Type: "vectorset", add: "VADD $a", single: true, weight: 20,
		element: `VALUES 2 $i 100 $i EF 10 SETATTR {"s":"` + strings.Repeat("$random", 20) + `"}`,
		Cases:   pairs("VSIM $a VALUES 2 1 1 COUNT 1 EF 10", "VADD $a VALUES 2 100 $i $i EF 10")},
	{Name: "suggestions", Type: "trietype0", add: "FT.SUGADD $a", single: true, weight: 10,
		element: "$i 1 PAYLOAD " + strings.Repeat("$random", 10),
		Cases:   pairs("FT.SUGLEN $a", "FT.SUGADD $a $i 1")},
}
