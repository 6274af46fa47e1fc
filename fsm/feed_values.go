package fsm

import (
	"slices"
	"strconv"

	"github.com/quorate/quorate/fsm/rdb"
)

// The feed is the sequence of commands ("effects") that Redis replicas and append-only files
// receive, so Redis must be able to read the RESTORE payloads in it.
//
// Some effects replace a whole value, such as the write-back of a cross-shard transaction. Their
// payloads have the format that shards exchange, which for some streams and hashes is not that of
// Redis 7.0. They are converted here, after other regions have received the original.

// exportConverted exports such a RESTORE in the format of Redis 7.0, followed by the expiry times
// of its fields. It returns false, and exports nothing, for any other effect.
func (f *feed) exportConverted(db int, args [][]byte) bool {
	if string(args[0]) != "RESTORE" || rdb.Readable70(args[3]) {
		return false
	}
	v, err := rdb.ParseDump(args[3], nil)
	if err != nil {
		return false // The payload becomes a Requirement that only Quorate meets.
	}
	restore := slices.Clone(args)
	restore[3] = rdb.AppendDumpAs(nil, &v, rdb.Payload{Form: rdb.ForOldServer, Uncompressed: true})
	f.write(db, restore...)
	if v.NextFieldExpiry() != 0 {
		v.Hash().EachTimed(func(field, _ []byte, at int64) bool {
			if at != 0 {
				f.write(db, []byte("HPEXPIREAT"), restore[1], strconv.AppendInt(nil, at, 10),
					[]byte("FIELDS"), []byte("1"), field)
			}
			return true
		})
	}
	return true
}
