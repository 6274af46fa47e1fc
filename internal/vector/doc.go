// Package vector stores vectors and finds the nearest neighbours of a query, either exactly or
// with an HNSW graph (Malkov and Yashunin, "Efficient and robust approximate nearest neighbor
// search using Hierarchical Navigable Small World graphs").
//
// Three kinds of goroutine share an [Index]:
//
//   - One writer calls Add, Remove, Equal and Close. It never touches the graph, because linking a
//     vector takes about a millisecond. It only marks vectors as pending or removed.
//   - One worker at a time calls Work, Save and Load. Only the worker changes the graph.
//   - Any number of searches scan the pending vectors and traverse the graph.
//
// Links are atomic words, so searches traverse the graph without a lock. A read-write lock would
// let one paused search block the worker, and every other search behind it. Mutexes guard only
// constant-time bookkeeping and are never held during a distance computation or a callback.
package vector
