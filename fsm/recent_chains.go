package fsm

// Each replica keeps a rolling digest ("chain") of the entries that it has applied and the keys
// that they changed. Comparing it with the primary's digest at the same index reveals a replica
// whose state has diverged.

// recentChains holds the rolling digests after the last entries. An entry names the digest of the
// state that its proposer had, which is some entries old if several were in flight. The digests
// serve only to detect divergence, and are not stored in snapshots.
type recentChains [64]struct{ index, chain uint64 }

// rememberChain records the current digest before the next entry changes it.
func (m *Machine) rememberChain() {
	r := &m.recent[m.index%uint64(len(m.recent))]
	r.index, r.chain = m.index, m.chain
}

// ChainAfter returns the rolling digest after the entry at index, if that is recent enough.
func (m *Machine) ChainAfter(index uint64) (chain uint64, known bool) {
	if index == m.index {
		return m.chain, index != 0
	}
	r := m.recent[index%uint64(len(m.recent))]
	return r.chain, index != 0 && r.index == index
}
