// Package call is the API against which command handlers are written.
//
// A [Command] is a table entry: the command's metadata and its handler. The handler gets a
// [ReadCall] or a [WriteCall]. It parses its arguments, looks up its keys, performs the operation
// and writes the reply. A write also announces each key that it has changed. Time and random numbers
// come from the call, because all replicas must compute the same result.
//
// # Looking up keys
//
// Most reads use [ReadCall.FindKind], and most writes use [WriteCall.ModifyKind]. All lookups return
// nil for a key that is missing or has expired. They differ as follows:
//
//	            Purpose                          Type check  Hit or miss  Access  May change
//	Peek        inspect without a trace          no          no           no      no
//	Inspect     ask about the key, as TTL does   no          yes          no      no
//	Find        read any value                   no          yes          yes     no
//	FindKind    read a value of one type         yes         yes          yes     no
//	Visit       read a key during a write        no          no           yes     no
//	Modify      change any value                 no          no           yes     yes
//	ModifyKind  change a value of one type       yes         no           yes     yes
//	Take        change and reply, as GETDEL      yes         yes          yes     yes
//
// If the type check fails, the lookup writes the WRONGTYPE error and returns false, and the handler
// must return. "Hit or miss" means that the lookup counts in keyspace_hits or keyspace_misses, and
// that a miss raises a keymiss event. "Access" means that it counts for LRU and LFU eviction.
//
// A handler may change a value in place only after a lookup marked "May change". A snapshot that is
// being written shares values with the keyspace, and these lookups preserve the old value for it.
//
// # Changing keys
//
// [WriteCall.Put] stores a value and removes the key's expiry. [WriteCall.PutString] stores a string
// and can keep the expiry, and [WriteCall.Remove] deletes a key. After each change, call
// [WriteCall.Changed] with the class and name of the keyspace event, such as '$' and "set". Without
// that call, WATCH, client tracking, external replicas and other regions miss the change.
//
// # The machine's side
//
// Handlers cannot see the state machine. For each call, it fills in an [Env] with the keyspace, the
// time and a [Host], which provides events, propagation, blocking and everything else.
//
// ReadCall and WriteCall could be interfaces instead, which would make Env unnecessary. They are
// structs so that looking up a key and writing a reply remain direct calls that the compiler can
// inline, and so that their arguments do not escape to the heap. A GET that finds its key never
// calls the Host.
package call
