// Package exporter exports cluster-wide metrics to Prometheus, on port 8070 of every machine. It
// uses the names, labels and units of Redis Enterprise, so that existing dashboards and rules work
// unchanged.
//
//   - exporter.go: the pages
//   - v1.go: metrics that are rates already; v2.go: counters
//   - names.go: which there are
//   - settings.go: who sees names of databases, and whether with a login
package exporter
