// Package mixed generates programs that combine the features of the server, and checks their
// histories. The parent package runs them on real processes, and test/sim/explore under faults.
//
// A [Program] is a sequence of pipelines on a few connections. It has its keys to itself, so many
// programs can run on one server at the same time. [Run] records what became of each unit: it
// was answered, it was refused, or its outcome is unknown. The program ends after the first pipeline
// with an unknown outcome. Later, [CheckAll] replays the history on an oracle, and looks for a
// choice of the unknown outcomes that explains all replies and the final data.
//
// The alternative is to run the oracle in step with the server. But an unknown write can take effect
// at any later time, so no reply after it could be compared until the faults have ended.
//
// [Workloads] run beside the programs, and check what concurrent clients see.
// [DrawSettings] draws the configuration of the servers, and [Deployment.Limit] adapts the programs
// to it. known.go lists the faults that are found but not yet fixed.
package mixed
