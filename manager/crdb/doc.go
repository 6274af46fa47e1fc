// Package crdb implements Redis Enterprise's API for Active-Active databases (/v1/crdbs), which
// accept writes in several clusters. Such a database has an instance in each cluster: a database of
// its manager that is a region. The servers know all about regions. This package makes, changes and
// deletes the instances together.
//
// No cluster is above the others, as any may be lost. Each keeps the whole description, with a version, and the one that is asked for a change has a task
// that sends orders to all. Each order can be repeated, and the task is in the cluster's state: so another leading manager goes on with it.
//
// Redis Enterprise gives each cluster the passwords of all others. Then who may add an instance learns them, by naming a server of his own. Here a password
// stays in the cluster that was asked, until its task ends. Later orders have the database's key, which is good for that database alone.
//
//   - crdb.go: the description, and what a cluster keeps
//   - request.go: what people may ask for
//   - routes.go, shown.go: the API; health.go: the report on all instances
//   - plan.go: the steps of each task; task.go: how they are taken, and taken back
//   - client.go: how an order gets to another cluster, and who that is
//   - instance.go: how it is followed there; admission.go: how removed clusters are kept out
package crdb
