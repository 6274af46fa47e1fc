// Package console tests the manager's web console in a browser. It covers the exercises of the
// course "Running Redis at Scale", every button, the Data tab, search, settings, exports and
// metrics under a known load. It also covers machine failures, expired sessions and concurrent
// edits.
//
// The tests start real managers. Like a user, they find controls by their names and wait for text
// to appear on the page.
package console
