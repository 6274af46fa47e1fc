// Package admin implements administrative commands and HTTP endpoints, such as INFO, CONFIG,
// CLUSTER, DEBUG, SAVE, /metrics and /health.
//
// These commands concern a process or the whole cluster, so their handlers run in the client's
// session, not in a shard's state machine. [Admin] holds what they inspect and control. Package
// server fills it in and adds [Admin.Commands] to the command table. The table is built before the
// node is opened, so only a handler may use Admin.Node. Each command is one handler beside one
// table entry, in the file for its subject.
//
// ACL users and cluster-wide settings are replicated through the control group. [ClusterUsers] and
// [ClusterSettings] apply them to this node and also keep them in files, so that a restarted node
// uses the agreed values before it reaches the others.
//
// [Pages] serves the HTTP port. In plain mode with several nodes, that port also accepts Sentinel
// clients, which it recognizes by their first bytes. Package admin/internal/sentinelapi answers
// them, and also implements [SentinelProcess].
//
// docs/commands.md is generated from the table entries and from the comments beside the INFO fields
// that Redis does not have. Changing such a comment changes the manual.
package admin
