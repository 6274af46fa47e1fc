package fsm

import (
	"math"
	"sync"

	"github.com/quorate/quorate/fsm/script"
	"github.com/quorate/quorate/internal/panics"
)

// BroughtScripts is a process-local cache of the scripts that clients have sent to a replica in
// cluster mode. Client libraries send SCRIPT LOAD to every node, but a replica cannot log it. Only
// reads that may be stale use this cache, so no replicated state depends on it. It is safe for
// concurrent use, and the zero value is empty.
type BroughtScripts struct {
	mu    sync.RWMutex
	cache scriptCache
}

// evalShare and loadShare limit how far EVAL and SCRIPT LOAD may fill the cache. EVAL gets less
// because it also works without the cache.
const evalShare, loadShare = 1, 2

// broughtLimit returns the footprint up to which the cache may be filled. It is enough for the
// scripts of an ordinary application, and grows with the free memory.
func (m *Machine) broughtLimit(share int64) int64 {
	if m.scriptRoom == nil {
		return math.MaxInt64
	}
	return share * max(m.scriptRoom()/4, ordinaryFootprint)
}

// add caches scripts in order, and returns false at the first one that does not fit the limit.
func (b *BroughtScripts) add(limit int64, scripts ...*script.Script) bool {
	defer panics.Exit() // Reads call this, and could not undo a partial change.
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, s := range scripts {
		if b.cache.footprintWith(s) > limit || !b.cache.add(s) {
			return false
		}
	}
	return true
}

func (b *BroughtScripts) find(sha []byte) *script.Script {
	b.mu.RLock()
	defer b.mu.RUnlock()
	return b.cache.find(sha)
}

func (b *BroughtScripts) withBody(body []byte) *script.Script {
	b.mu.RLock()
	defer b.mu.RUnlock()
	return b.cache.byBody[string(body)]
}

// scriptLoadHere is SCRIPT LOAD on a replica.
func scriptLoadHere(c *frame) {
	s, known := c.scriptOf(c.Args[2], c.m.level, false)
	if s == nil {
		return
	}
	if !known && !c.m.brought.add(c.m.broughtLimit(loadShare), s) {
		c.Error(errScriptsFull)
		return
	}
	c.BulkString(s.SHA)
}

// scriptFlushHere is SCRIPT FLUSH on a replica. It leaves the replicated script cache unchanged.
func scriptFlushHere(c *frame) {
	if !flushWords(c.Args) {
		c.Error(errScriptFlush)
		return
	}
	c.m.brought.mu.Lock()
	c.m.brought.cache = scriptCache{}
	c.m.brought.mu.Unlock()
	c.OK()
}
