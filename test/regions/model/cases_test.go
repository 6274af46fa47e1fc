package model

// testCase is what happens, in any order but for that of the commands in a region.
type testCase struct {
	name      string
	regions   int
	ops       []command
	clock     [regions]u // how far the clocks are ahead
	merge     bool       // pieces may be gone: regions merge slots
	once      bool       // one slot is merged, once: all else has to come by pieces
	oneGroup  bool       // has both slots in each region; else each has its own
	repeats   bool       // pieces come again at any moment
	lost      u          // regions that the others give up, one after the other, as bits
	restored  int        // region+1 that is backed up at any moment, and restored at any later one
	twice     bool       // and once more
	joins     bool       // who was given up comes back, as new
	all       bool       // all regions write slot 1, until it gets a home
	late      int        // region+1 whose answers to a merge may be old
	moves     int        // region+1 where slot 0 moves to another group at any moment
	deferring u          // regions whose EXPIRE writes only the deadline, as bits; the others have an earlier feature level
	without   []string   // rules, without each of which this case must fail
}

var cases = []testCase{
	{name: "a removal and additions", regions: 3, ops: []command{{0, add, 0}, {1, rem, 0}, {2, add, 0}}, repeats: true,
		without: []string{"a piece waits for what its region had seen"}},
	{name: "order within a region", regions: 3, ops: []command{{0, set, 0}, {0, add, 0}, {1, inc, 0}},
		without: []string{"a region's pieces are taken in order"}},
	{name: "strings, and what lost", regions: 3, ops: []command{{0, set, 0}, {1, set, 0}, {1, del, 0}, {2, set, 0}},
		without: []string{"what lost stays until the next write"}},
	{name: "a clock that is wrong", regions: 2, ops: []command{{0, set, 0}, {1, add, 0}, {1, set, 0}}, clock: [regions]u{60},
		without: []string{"a stamp is above all that was seen"}},
	{name: "a counter beside SET and DEL", regions: 3, ops: []command{{0, inc, 0}, {0, inc, 0}, {1, del, 0}, {2, set, 0}},
		without: []string{"only the sum that was seen is taken away", "what was taken is remembered until its region knows"}},
	{name: "merges beside pieces", regions: 2, ops: []command{{0, add, 0}, {1, rem, 0}, {0, set, 0}}, merge: true,
		without: []string{"what is missing though it was seen was deleted", "a merge brings values and vector in one entry"}},
	{name: "a slot moves within a region", regions: 2, ops: []command{{0, add, 0}, {1, rem, 0}, {0, add, 0}}, merge: true, moves: 1,
		without: []string{"the vector moves with its slot"}},
	{name: "a region is lost", regions: 3, ops: []command{{0, inc, 0}, {0, add, 0}, {1, del, 0}}, merge: true, lost: 1,
		without: []string{"who misses something merges"}},
	{name: "a region is lost, and its share of a counter", regions: 3, ops: []command{{0, inc, 0}, {0, inc, 0}, {1, del, 0}}, merge: true, lost: 1,
		without: []string{"heirs wait until all have the same", "heirs wait until all refuse the same"}},
	{name: "a region is restored", regions: 2, ops: []command{{0, set, 0}, {0, add, 0}, {1, rem, 0}}, merge: true, restored: 1,
		without: []string{"a restored region has a new life"}},
	{name: "a restored region adds to what it has lost", regions: 3, ops: []command{{0, add, 0}, {0, add, 0}}, merge: true, restored: 1,
		without: []string{"a restored region has its own writes back before it writes"}},
	{name: "a time that another region sets", regions: 2, ops: []command{{0, set, 0}, {0, short, 0}, {1, due, 0}},
		without: []string{"only who has set the time deletes"}},
	{name: "a time is extended while it is over elsewhere", regions: 2, ops: []command{{0, set, 0}, {0, short, 0}, {0, due, 0}, {1, long, 0}},
		repeats: true, without: []string{"EXPIRE writes the values, too"}},
	{name: "EXPIRE beside a removal", regions: 2, ops: []command{{0, set, 0}, {0, add, 0}, {0, rem, 0}, {1, long, 0}}, deferring: 3, merge: true,
		without: []string{"EXPIRE writes only the deadline"}},
	{name: "EXPIRE beside DEL", regions: 3, ops: []command{{0, add, 0}, {1, del, 0}, {2, long, 0}}, deferring: 7,
		without: []string{"EXPIRE writes only the deadline", "a time without a key is deleted"}},
	{name: "a renewal beside deferred expiry", regions: 2, ops: []command{{0, set, 0}, {0, short, 0}, {0, due, 0}, {1, long, 0}}, deferring: 3,
		repeats: true, merge: true, without: []string{"expiry waits for the writes of the other regions"}},
	{name: "a renewal by an earlier level", regions: 2, ops: []command{{0, set, 0}, {0, short, 0}, {0, due, 0}, {1, long, 0}}, deferring: 1, merge: true},
	{name: "expiry by an earlier level", regions: 2, ops: []command{{0, set, 0}, {0, short, 0}, {0, due, 0}, {1, long, 0}}, deferring: 2, merge: true},
	{name: "a limit on requests", regions: 2, ops: []command{{0, inc, 0}, {0, short, 0}, {0, due, 0}, {1, inc, 0}}, repeats: true,
		without: []string{"a write under a time to live brings it along"}},
	{name: "INCR and EXPIRE each time", regions: 2, ops: []command{{0, inc, 0}, {0, long, 0}, {1, inc, 0}, {1, long, 0}},
		without: []string{"EXPIRE writes no sums"}},
	{name: "HSET while EXPIRE runs elsewhere", regions: 2, ops: []command{{0, add, 0}, {0, add, 0}, {1, long, 0}},
		without: []string{"a value that EXPIRE writes is as old as before"}},
	{name: "two regions empty a hash", regions: 2, ops: []command{{0, set, 0}, {0, add, 0}, {0, long, 0}, {0, rem, 0}, {1, remF, 0}},
		without: []string{"a time without a key is deleted"}},
	{name: "a transaction", regions: 3, ops: []command{{0, both, 0}, {1, set, 1}, {1, both, 0}},
		without: []string{"pieces of a transaction wait for each other"}},
	{name: "transactions cross", regions: 3, ops: []command{{0, across, 0}, {0, across, 1}, {1, set, 0}},
		without: []string{"transactions that cross are taken together", "pieces of a transaction wait for each other"}},
	{name: "transactions cross, and a slot is merged", regions: 2, ops: []command{{0, across, 0}, {0, across, 1}}, once: true,
		without: []string{"a part goes on alone when another has come by a merge"}},
	{name: "a lock whose home moves, and is restored", regions: 2, ops: []command{{0, lock, 1}, {0, give, 1}, {0, lock, 1}, {1, lock, 1}},
		merge: true, restored: 1,
		without: []string{"only the home writes", "the home moves in the slot's own pieces", "a home is a life, not a region"}},
	{name: "a lock whose home is lost", regions: 3, ops: []command{{0, lock, 1}, {1, lock, 1}}, merge: true, lost: 1,
		without: []string{"heirs wait until all have the same", "heirs wait until all refuse the same"}},
	{name: "a region is restored twice", regions: 2, ops: []command{{0, lock, 1}, {0, lock, 1}}, merge: true, restored: 1, twice: true,
		without: []string{"heirs wait for all lives that are over", "no life has a number that was used"}},
	{name: "a region is given up while its answer is on the way", regions: 3, ops: []command{{1, lock, 1}, {0, lock, 1}}, merge: true, lost: 1,
		late: 1, without: []string{"what is on its way is refused, too"}},
	{name: "a region is given up, and joins again", regions: 3, ops: []command{{1, lock, 1}, {0, lock, 1}}, merge: true, lost: 1, joins: true,
		without: []string{"who joins is the last"}},
	{name: "a region is lost, and another restored", regions: 3, ops: []command{{0, lock, 1}, {1, lock, 1}}, merge: true, lost: 1, restored: 3,
		without: []string{"a restored region hears the others first"}},
	{name: "keys that all regions write get a home", regions: 2, ops: []command{{1, give, 1}, {0, lock, 1}, {1, lock, 1}}, merge: true, all: true,
		restored: 1, without: []string{"a home begins when all know it", "a restored region hears the others first"}},
	{name: "SET beside a time to live", regions: 2, ops: []command{{0, set, 0}, {0, short, 0}, {0, due, 0}, {1, set, 0}},
		without: []string{"SET without a time is for ever"}},
	{name: "a client moves", regions: 2, ops: []command{{0, across, 0}, {0, set, 0}, {0, token, 0}, {1, follow, 0}}, merge: true,
		without: []string{"a region is as late as its latest slot", "a token waits for keys that are lent"}},
	{name: "a client moves while a piece waits", regions: 3, ops: []command{{2, add, 0}, {0, set, 0}, {0, set, 1}, {0, token, 0}, {1, follow, 0}},
		oneGroup: true, without: []string{"an index is reported behind all pieces before it"}},
}
