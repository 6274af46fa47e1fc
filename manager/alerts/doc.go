// Package alerts sends alerts by email and webhook, once when a problem starts and once when it
// ends.
//
// What is wrong is a finding of package health, so a page, the command line and a mail say the same sentence. The manager that leads looks every few seconds
// and writes into the state which alerts hold (watch.go). What each way of telling people has told is there, too, beside a message that is on its way: so
// any other manager can go on in the middle (deliver.go).
//
//   - known.go: what health looks at
//   - store.go: the alerts that hold or have held; settings.go: from which values on, and who wants to know
//   - watch.go: alerts begin and end; primaries.go: shards are led from elsewhere
//   - message.go: what people read; people.go: who of them
//   - deliver.go: messages go out, by mail.go (mail_tls.go) and webhook.go; sender.go: how to reach both
//   - outage.go, journal.go: alerts without a majority, when there is no leader and no writable state
//   - routes.go, config.go: the API; try.go: whether people can be reached
//
// # One message
//
// Each way has at most one message under way. What begins or ends meanwhile waits, and is in the next one together. So a hundred alerts are one mail, a mail
// server that hangs costs nobody anything but that mail, and nothing grows. A queue of messages would need bounds for its length and age.
//
// # Once
//
// A message is in the state before it is sent, with the manager that sends it, and is removed afterwards. If that manager dies in between nobody can know
// whether the mail server has taken it: then it is sent again, with the same Message-ID, by which most mailboxes know it. An alert that nobody hears of is
// worse than one that comes twice.
package alerts
