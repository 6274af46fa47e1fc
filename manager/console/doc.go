// Package console serves the web console for databases and machines. The console consists of plain
// HTML, CSS and JavaScript modules, which are embedded unchanged. It has no dependencies, build
// step or external resources, so it works after "go install" and without internet access, and needs
// no toolchain upkeep.
//
// To add a page, put a module in web/pages and register it in web/app.js. Build elements with the
// function h of web/dom.js, which never interprets text as HTML. Put names in bdi elements, so that
// right-to-left names do not reorder a line. Make changes through web/writes.js, which protects
// concurrent changes and confirms destructive actions. The Data tab is loaded on demand, and
// package data answers its requests.
//
// The console derives no facts itself. Anything that needs computing, such as the impact of losing
// a machine, is a field of an API response, so the command line and alerts agree with it. After a
// change, the console fetches the whole state again instead of applying events, which could be
// lost.
//
// # Design principles
//
//   - Start with a sentence. The largest text says whether everything is healthy, because counts
//     and status dots need interpreting.
//   - Show machines as columns and databases as rows. One view shows what depends on each machine,
//     and selecting a machine shows what would stop without it.
//   - Leave healthy things uncolored. Blue marks data and controls, amber a risk, and red a
//     failure. Fifty green rows would hide the one red row. Shapes and words carry the meaning
//     without color.
//   - Preview a change before it is saved, and show the equivalent command. If it is impossible,
//     state how much is missing.
//   - Keep numbers still. Use tabular digits and one unit per column, and keep the order of rows
//     until the page is reopened.
//   - Label stale data with its age. Gaps in graphs remain gaps, and an empty list always means
//     that nothing exists.
//   - Divide pages with space and thin lines. Boxes, side menus, icons and tiles with large numbers
//     take up the best space without adding information.
//   - Use the label that Redis operators know, such as "Eviction policy", and put the explanation
//     below it as help.
//
// Text uses the system font, because a bundled font would lack most of the world's scripts. Font
// sizes are 13, 15, 18 and up to 32 px, and spacing is 4, 8, 12, 16, 24 or 44 px. Below 960 px,
// tables become lists and the menu moves to the bottom. Text has a contrast of at least 5.6 to 1 in
// both themes.
//
// # When the manager is unreachable
//
// The last state stays visible, and a button opens the same page, with the user's input, on the
// first machine that answers. The console does not switch automatically: cookies are valid for one
// machine, so a login form would replace the last state, and most machines return within seconds. A
// browser that does not trust ca.pem cannot tell which machines answer, and gets links to all of
// them.
package console
