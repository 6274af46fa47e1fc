package zsetcmd

import (
	"bytes"
	"strconv"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
)

// zunionstore implements ZUNIONSTORE destination numkeys key [key ...] [WEIGHTS
// weight [weight ...]] [AGGREGATE <SUM | MIN | MAX | COUNT>].
//
// Source: Redis 7.0 docs for ZUNIONSTORE. Reply: the size of the result, which
// replaces whatever the destination holds; an empty one deletes it.
func zunionstore(c *call.WriteCall) { storeCombination(c, "zunionstore", zUnion) }

// zinterstore implements ZINTERSTORE, with the arguments of ZUNIONSTORE.
func zinterstore(c *call.WriteCall) { storeCombination(c, "zinterstore", zInter) }

// zdiffstore implements ZDIFFSTORE destination numkeys key [key ...].
func zdiffstore(c *call.WriteCall) { storeCombination(c, "zdiffstore", zDiff) }

func storeCombination(c *call.WriteCall, name string, op zoperation) {
	z, ok := parseCombination(&c.Request, name, 2, op, zStore, c.TakeAny)
	if !ok {
		return
	}
	result := z.result()
	result.ConvertToListpackIfNeeded(c.Limits())
	if z.afterRedis70 {
		propagateZSet(c, c.Args[1], result)
	}
	storeZSet(c, c.Args[1], result, name)
}

// propagateZSet propagates the replacement of key with z as DEL and, unless z is empty, ZADD.
func propagateZSet(c *call.WriteCall, key []byte, z *keyspace.ZSet) {
	if !c.Propagating() {
		return
	}
	c.Propagate([]byte("DEL"), key)
	if z.Len() == 0 {
		return
	}
	effect := [][]byte{[]byte("ZADD"), key}
	z.Range(0, z.Len(), false, func(member []byte, score float64) bool {
		effect = append(effect, strconv.AppendFloat(nil, score, 'g', -1, 64), bytes.Clone(member))
		return true
	})
	c.Propagate(effect...)
}

// storeZSet stores z at key and replies with its size. The keyspace takes ownership of z. If z is
// empty, the key is deleted instead.
func storeZSet(c *call.WriteCall, key []byte, z *keyspace.ZSet, event string) {
	switch {
	case z.Len() > 0:
		c.Put(key, keyspace.NewZSetValue(z))
		c.Changed('z', event, key)
	case c.Remove(key):
		c.Changed('g', "del", key)
	}
	c.Int(int64(z.Len()))
}
