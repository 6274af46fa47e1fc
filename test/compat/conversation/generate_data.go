package conversation

import "strings"

// The data types. A key is a hash tag followed by its type, such as "{a}list".
const (
	typeString = "str"
	typeList   = "list"
	typeHash   = "hash"
	typeSet    = "set"
	typeZSet   = "zset"
	typeStream = "stream"
)

var allTypes = []string{typeString, typeList, typeHash, typeSet, typeZSet, typeStream}

// Command templates by data type. K and L are distinct keys, V is a unique number, and M is one of
// a few members. Commands whose replies have no fixed order, such as SMEMBERS, are left to package
// compat. So are KEYS, SCAN and DBSIZE, which are documented to read each shard separately.
// LTRIM always removes an element: one that removes nothing modifies the key in Redis 7, which
// Quorate follows, but not in Valkey.
var (
	reads = map[string][]string{
		typeString: {"GET K", "GET K", "MGET K L", "STRLEN K", "EXISTS K L"},
		typeList:   {"LRANGE K 0 -1", "LLEN K", "LINDEX K 0", "TYPE K"},
		typeHash:   {"HGET K M", "HMGET K n m0 m1 m2", "HLEN K"},
		typeSet:    {"SCARD K", "SISMEMBER K M", "SINTERCARD 2 K L"},
		typeZSet:   {"ZRANGE K 0 -1", "ZSCORE K M", "ZUNION 2 K L"},
		typeStream: {"XLEN K", "XRANGE K - +", "XREAD STREAMS K L 0 0"},
	}
	writes = map[string][]string{
		typeString: {"SET K V", "SET K V GET", "SET K V NX", "SET K V EX 10000", "APPEND K V",
			"GETDEL K", "MSET K V L V", "MSET K V L V", "MSETNX K V L V"},
		typeList: {"RPUSH K V", "RPUSH K V V", "LPUSH K V", "LPOP K", "RPOP K 2", "LTRIM K 1 -1",
			"LMOVE K L LEFT RIGHT", "LMPOP 2 K L LEFT"},
		typeHash: {"HSET K M V", "HSETNX K M V", "HDEL K M", "HINCRBY K n 1"},
		typeSet:  {"SADD K M", "SADD K M M", "SREM K M", "SMOVE K L M", "SUNIONSTORE K K L"},
		typeZSet: {"ZADD K V M", "ZINCRBY K 1 M", "ZREM K M", "ZPOPMIN K", "ZMPOP 2 K L MAX",
			"ZRANGESTORE K L 0 -1"},
		typeStream: {"XADD K V-1 f V", "XADD K V-1 f V", "XTRIM K MAXLEN 1",
			"XGROUP CREATE K g 0 MKSTREAM", "XREADGROUP GROUP g me COUNT 1 STREAMS K >"},
	}
	genericWrites = []string{"DEL K", "DEL K L", "UNLINK K", "RENAME K L", "RENAMENX K L",
		"COPY K L REPLACE", "EXPIRE K 10000", "PERSIST K"}
	creates = map[string]string{
		typeString: "SET K V", typeList: "RPUSH K V", typeHash: "HSET K M V",
		typeSet: "SADD K M", typeZSet: "ZADD K V M", typeStream: "XADD K V-1 f V",
	}
	fullReads = map[string]string{
		typeString: "GET K", typeList: "LRANGE K 0 -1", typeHash: "HMGET K n m0 m1 m2",
		typeSet: "SMISMEMBER K m0 m1 m2", typeZSet: "ZRANGE K 0 -1 WITHSCORES",
		typeStream: "XRANGE K - +",
	}
)

func (g *generator) key(kind string) string { return pick(g, g.tags...) + kind }

// keys returns up to n distinct keys.
func (g *generator) keys(kind string, n int) []string {
	keys := subset(g, n, g.tags...)
	for i := range keys {
		keys[i] += kind
	}
	return keys
}

// expand fills in a template, with key as K.
func (g *generator) expand(template, kind, key string) command {
	other := key
	for other == key {
		other = g.key(kind)
	}
	c := command(strings.Fields(template))
	for i, word := range c {
		switch word {
		case "K":
			c[i] = key
		case "L":
			c[i] = other
		case "M":
			c[i] = pick(g, "m0", "m1", "m2")
		case "V", "V-1":
			c[i] = g.unique() + word[1:]
		}
	}
	return c
}

func (g *generator) read(kind string) command {
	return g.expand(pick(g, reads[kind]...), kind, g.key(kind))
}

func (g *generator) write(kind string) command {
	if g.chance(25) {
		return g.expand(pick(g, genericWrites...), kind, g.key(kind))
	}
	return g.expand(pick(g, writes[kind]...), kind, g.key(kind))
}

// create returns a command after which key exists.
func (g *generator) create(kind, key string) command { return g.expand(creates[kind], kind, key) }

// remove returns a command after which key does not exist.
func (g *generator) remove(kind, key string) command {
	return g.expand(pick(g, "DEL K", "DEL L K", "RENAME K L"), kind, key)
}

// readAll returns a command that reads the whole value of key.
func readAll(kind, key string) command {
	c := command(strings.Fields(fullReads[kind]))
	c[1] = key
	return c
}
