// Package figures collects metrics of machines and databases, and retains them for a year.
//
// On each machine, a [Keeper] measures the machine and its servers. Every ten seconds it fetches
// the measurements of the other machines, and aggregates them for each database and for the
// cluster. [Last] gives other packages the latest values without a network request, [Present]
// supplies the Prometheus exporter, and [Routes] serves the statistics API.
//
// History is kept in ring buffers ([Ring]) of decreasing resolution. Their files have a fixed size
// from the start, so a full disk does not stop the recording. A database's history is stored on
// every machine that hosts one of its nodes, and so survives the loss of a machine.
package figures
