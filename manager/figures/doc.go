// Package figures collects metrics of machines and databases, and retains them for a year.
//
//   - last.go: how all are now, for other packages of the manager
//   - keeper.go: what is measured when; server.go, machine.go: how
//   - objects.go: of what there are figures
//   - columns.go, series.go, file.go: values, how longer ones are made of them, and how they are kept
//   - exchange.go, join.go: machines tell each other what they have measured, and add it up
//   - shards.go: attributes requests to the shards that serve them
//   - present.go: how all are now, for Prometheus
//   - history.go, routes.go, fields.go, usage.go: what the REST API answers
package figures
