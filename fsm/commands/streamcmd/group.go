package streamcmd

import (
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/cells"
	"github.com/quorate/quorate/fsm/keyspace"
)

const (
	errGroupNoKey = "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the MKSTREAM option to create an empty stream automatically."
	errBusyGroup  = "BUSYGROUP Consumer Group name already exists"
	errReadNumber = "ERR value for ENTRIESREAD must be positive or -1"
)

// groupOptions are the options of XGROUP CREATE and SETID.
type groupOptions struct {
	mkStream bool
	read     int64
}

// parseGroupOptions parses the options that follow the ID, or writes the error.
func parseGroupOptions(c *call.Request, create bool) (o groupOptions, ok bool) {
	o.read = keyspace.UnknownRead
	for i := 5; i < len(c.Args); i++ {
		switch {
		case create && call.IsWord(c.Args[i], "MKSTREAM"):
			o.mkStream = true
		case call.IsWord(c.Args[i], "ENTRIESREAD") && i+1 < len(c.Args):
			i++
			if o.read, ok = c.IntArg(i); !ok {
				return o, false
			}
			if o.read < 0 && o.read != keyspace.UnknownRead {
				c.Error(errReadNumber)
				return o, false
			}
		default:
			errSubcommand(c)
			return o, false
		}
	}
	return o, true
}

// groupKey returns the stream that an XGROUP subcommand names, or writes the error if there is
// none.
func groupKey(c *call.WriteCall) (*keyspace.Stream, bool) {
	s, ok := modifyStream(c, c.Args[2])
	if ok && s == nil {
		c.Error(errGroupNoKey)
		return nil, false
	}
	return s, ok
}

// modifyGroup returns the stream and group that an XGROUP subcommand names, or writes the error.
func modifyGroup(c *call.WriteCall) (*keyspace.Stream, *keyspace.StreamGroup, bool) {
	s, ok := groupKey(c)
	if !ok {
		return nil, nil, false
	}
	g := s.ModifyGroup(c.Args[3])
	if g == nil {
		errNoSuchGroup(&c.Request, c.Args[2], c.Args[3])
	}
	return s, g, g != nil
}

// xgroupCreate implements XGROUP CREATE key groupname <id | $> [MKSTREAM]
// [ENTRIESREAD entries_read].
//
// Source: Redis 7.0 docs for XGROUP CREATE.
func xgroupCreate(c *call.WriteCall) {
	o, ok := parseGroupOptions(&c.Request, true)
	if !ok {
		return
	}
	key := c.Args[2]
	s, ok := modifyStream(c, key)
	if !ok {
		return
	}
	if s == nil && !o.mkStream {
		c.Error(errGroupNoKey)
		return
	}
	const maxArgs = 8
	if len(c.Args) > maxArgs {
		errSubcommand(&c.Request)
		return
	}
	id := keyspace.StreamID{}
	if call.CString(c.Args[4]) == "$" {
		if s != nil {
			id = s.LastID()
		}
	} else if id, ok = idArg(&c.Request, 4); !ok {
		return
	}
	if s == nil {
		s = newStream(c, key)
		c.Modified(key)
		c.AddChanges(-1) // Only the creation of the group counts as a change.
	}
	if s.CreateGroup(c.Args[3], id, o.read) == nil {
		c.Error(errBusyGroup)
		return
	}
	c.OK()
	changedQuietly(c, key)
	c.Notify('t', "xgroup-create", key)
}

// xgroupSetID implements XGROUP SETID key groupname <id | $> [ENTRIESREAD
// entries_read].
//
// Source: Redis 7.0 docs for XGROUP SETID.
func xgroupSetID(c *call.WriteCall) {
	o, ok := parseGroupOptions(&c.Request, false)
	if !ok {
		return
	}
	s, g, ok := modifyGroup(c)
	if !ok {
		return
	}
	if len(c.Args) != 5 && len(c.Args) != 7 {
		errSubcommand(&c.Request)
		return
	}
	id := s.LastID()
	if call.CString(c.Args[4]) != "$" {
		parsed, ok := parseStreamID(c.Args[4], 0)
		if !ok || parsed.anySeq {
			c.Error(errStreamID)
			return
		}
		id = parsed.StreamID
	}
	g.LastID, g.Read = id, o.read
	if shared, is := sharedStreamAt(c, c.Args[2]); is {
		shared.added(cells.GroupName(c.Args[3]))
	}
	c.OK()
	changedQuietly(c, c.Args[2])
	c.Notify('t', "xgroup-setid", c.Args[2])
}

// xgroupDestroy implements XGROUP DESTROY key groupname. Reply: 1, or 0 if there
// is no such group.
//
// Source: Redis 7.0 docs for XGROUP DESTROY.
func xgroupDestroy(c *call.WriteCall) {
	s, ok := groupKey(c)
	if !ok {
		return
	}
	gone := s.DeleteGroup(c.Args[3])
	c.Bool(gone)
	if gone {
		c.ModifiedIn(c.DB, c.Args[2], call.WakingChange) // Its blocked consumers get an error.
		c.Notify('t', "xgroup-destroy", c.Args[2])
	}
}

// xgroupCreateConsumer implements XGROUP CREATECONSUMER key groupname
// consumername. Reply: 1, or 0 if there is such a consumer.
//
// Source: Redis 7.0 docs for XGROUP CREATECONSUMER.
func xgroupCreateConsumer(c *call.WriteCall) {
	_, g, ok := modifyGroup(c)
	if !ok {
		return
	}
	made := createConsumer(c, g, c.Args[4]) != nil
	if made {
		changedQuietly(c, c.Args[2])
		c.Notify('t', "xgroup-createconsumer", c.Args[2])
	}
	c.Bool(made)
}

// xgroupDelConsumer implements XGROUP DELCONSUMER key groupname consumername.
// Reply: how many entries were pending for the consumer.
//
// Source: Redis 7.0 docs for XGROUP DELCONSUMER.
func xgroupDelConsumer(c *call.WriteCall) {
	_, g, ok := modifyGroup(c)
	if !ok {
		return
	}
	pending := 0
	if consumer := g.Consumer(c.Args[4]); consumer != nil {
		if shared, is := sharedStreamAt(c, c.Args[2]); is {
			consumer.Each(keyspace.StreamID{}, func(id keyspace.StreamID) bool {
				shared.done(c.Args[3], id)
				return true
			})
		}
		pending = g.DeleteConsumer(consumer)
		changedQuietly(c, c.Args[2])
		c.Notify('t', "xgroup-delconsumer", c.Args[2])
	}
	c.Int(int64(pending))
}

// xgroupHelp implements XGROUP HELP.
func xgroupHelp(c *call.ReadCall) {
	c.HelpLines("XGROUP",
		"CREATE <key> <groupname> <id|$> [option]",
		"    Make a consumer group. Options are:",
		"    * MKSTREAM",
		"      Make an empty stream if there is none.",
		"    * ENTRIESREAD entries_read",
		"      How many entries the group counts as read.",
		"CREATECONSUMER <key> <groupname> <consumer>",
		"    Make a consumer of the group.",
		"DELCONSUMER <key> <groupname> <consumer>",
		"    Remove a consumer of the group.",
		"DESTROY <key> <groupname>",
		"    Remove the group.",
		"SETID <key> <groupname> <id|$> [ENTRIESREAD entries_read]",
		"    Set the last ID of the group and how many entries it has read.",
	)
}

// xack implements XACK key group id [id ...]. Reply: how many of the entries
// were pending.
//
// Source: Redis 7.0 docs for XACK.
func xack(c *call.WriteCall) {
	s, ok := takeStream(c, c.Args[1])
	if !ok {
		return
	}
	var g *keyspace.StreamGroup
	if s != nil {
		g = s.ModifyGroup(c.Args[2])
	}
	if g == nil {
		c.Int(0)
		return
	}
	ids, ok := idArgs(&c.Request, 3)
	if !ok {
		return
	}
	shared, shares := sharedStreamAt(c, c.Args[1])
	// Do not derive records from the effect: it may name entries that have not arrived in this
	// region.
	if shares {
		c.RecordsMutations()
	}
	acked := int64(0)
	for _, id := range ids {
		if !g.Ack(id) {
			continue
		}
		if acked++; shares {
			shared.done(c.Args[2], id)
		}
	}
	if acked > 0 {
		changedQuietly(c, c.Args[1])
		c.AddChanges(int(acked) - 1)
	}
	c.Int(acked)
}
