package store

import "time"

// MaxLocalLag is how long a follower may delay a read that its leader could answer instead.
const MaxLocalLag = 200 * time.Millisecond

// readLockWithin takes the shard's read lock, and reports whether it got it in time. A script can hold
// the lock for minutes.
func (s *shardState) readLockWithin(limit time.Duration) bool {
	if s.mu.TryRLock() {
		return true
	}
	locked, late := make(chan struct{}), make(chan struct{})
	go func() { // Ends when the lock is free. Polling could miss that under constant writes.
		s.mu.RLock()
		select {
		case locked <- struct{}{}:
		case <-late:
			s.mu.RUnlock()
		}
	}()
	select {
	case <-locked:
		return true
	case <-time.After(limit):
		close(late)
		return false
	}
}
