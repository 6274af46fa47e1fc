// Package alerts sends alerts by email and webhook, once when a problem starts and once when it
// ends.
//
// Problems are the findings of package health, so the console, the command line and alerts use the
// same sentences. On the leading manager, a [Watcher] records the active alerts in the cluster's
// state every few seconds. A [Teller] for each channel sends them, and records its progress there
// too, so that any manager can take over. Without a majority, the state cannot be changed, and each
// manager works from a local journal instead ([Outage]).
//
// # Batching
//
// Each channel has at most one message in flight. Alerts that start or end meanwhile are combined
// into the next one. A hundred alerts thus make one email, and a hanging mail server delays nothing
// else. A queue of messages would need limits on its length and age.
//
// # Delivery
//
// A message is stored with its sender before it is sent, and removed afterwards. If that manager
// dies in between, the message is sent again with the same Message-ID, which most mailboxes use to
// drop duplicates. A duplicate alert is better than a lost one.
package alerts
