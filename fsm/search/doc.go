// Package search keeps the search indexes of one replica, and runs queries on them.
//
// Only the definitions are replicated (package catalog). Each replica derives the contents from them,
// its keys and the shard's time. Nothing in this package influences the replicated state.
//
// # Maintenance
//
// The keyspace announces every key before it changes. [Indexes.Update] reindexes those keys once after
// each log entry, so expiry, rollback, migration and regions need no code of their own.
//
// # Structures
//
// Each document has a small number, and a list of cells: the numbers of its words in their order, and
// its tags, numeric values and vectors. Each word or tag has a set of document numbers. Scores and
// phrases are computed from the cells. Posting lists with positions would score long documents faster,
// but the cells are needed anyway to remove a document exactly, and sets allow numbers to be reused.
// There is therefore no compaction, and statistics never count a deleted document.
//
// # Concurrency
//
// The caller provides the shard's lock. A [Reader] needs it for reading, and all changes need it
// exclusively. A Reader releases the lock at short intervals, and still sees the index as it was when
// it was opened. If a document that it can see changes meanwhile, the old version keeps its number and
// gets a copy of its value, until no Reader needs it. Otherwise, the document is updated in place.
//
// Letting a query catch up with concurrent writes would need no copies, but it might never finish.
package search
