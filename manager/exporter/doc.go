// Package exporter exports cluster-wide metrics to Prometheus, on port 8070 of every machine. It
// uses the names, labels and units of Redis Enterprise, so that existing dashboards and rules work
// unchanged.
//
// [Handler] serves precomputed rates at /metrics, and counters at /v2. Cluster settings control
// whether a scrape needs a login and whether it shows the names of databases.
package exporter
