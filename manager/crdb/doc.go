// Package crdb implements Redis Enterprise's API for Active-Active databases (/v1/crdbs), which
// accept writes in several clusters. Such a database has an instance in each cluster: a managed
// database that is one region. The servers handle replication themselves. A [Service] only creates,
// changes and deletes the instances together.
//
// All clusters are equal, because any of them may be lost. Each stores the whole versioned
// description. The cluster that receives a change runs a task, which first checks with all clusters
// and then sends them its instructions. Every instruction can be repeated, and the task is in the
// cluster's state, so a new leading manager can resume it.
//
// Redis Enterprise gives each cluster the passwords of all others, so a user who may add an
// instance can obtain them by naming a server under their control. Here, a password stays in the
// cluster that received the request, and only until the task ends. Later instructions use a key
// that is valid for that one database.
package crdb
