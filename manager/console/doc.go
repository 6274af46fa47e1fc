// Package console serves the web console for databases and machines. It is plain HTML, CSS and
// JavaScript modules, embedded as they are: no packages, no build, and nothing from elsewhere. So
// it works from "go install", without the internet, and in ten years.
//
//   - console.go: how browsers get the page; routes.go: who somebody is
//   - web/app.js: the frame, and which pages there are. A feature brings its page: a module in web/pages, and a line there
//   - web/api.js, data.js, news.js: what the manager is asked, the picture of it that all pages show, and when that is renewed
//   - web/writes.js: writes that cannot undo a concurrent change, and the question before a destructive action
//   - web/dom.js: elements. All text goes through h and is never HTML; names are in bdi, so that Arabic ones don't turn the line
//   - web/health.js, trying.js: the manager's sentences, of how things are and of what a change would do
//   - web/graph.js, stats.js: figures. A gap stays a gap
//   - web/elsewhere.js: what the page does when its machine doesn't answer any more
//   - web/search.js, places.js: the search, and everything that it can find; web/csv.js: exports
//   - web/pages/data: the Data tab, which is loaded on demand. Package data answers its requests
//
// # What it is to be like
//
//   - A sentence first: the largest text answers "is everything well?". Counts and dots have to be interpreted, and at night nobody wants to.
//   - Machines are columns, databases are rows: one picture shows what hangs on each machine, and pressing it what would stop without it.
//   - What is well has no colour. Blue is data and what can be pressed, amber may fail, red has failed. Green for well was turned down: with 50 rows it is
//     wallpaper, and hides the one red. Shape and word say it before the colour does.
//   - A change says what it does before it is saved, with the number that is missing if it can't be; and stands there as a command, too.
//   - Numbers stand still: digits of equal width, one unit for each column, and rows keep their order until the page is opened again.
//   - Old is called old. When nobody answers the last picture stays, with its age, and a button leads to the machine that was the first to answer: to the same
//     page, with what was typed. The page doesn't go there by itself. One has to log in there, as cookies are for one machine, and who only looks at the page
//     would see that instead of the last picture; and most machines are back within seconds. A browser that doesn't know the certificates of the others, as
//     nobody has given it ca.pem, can't tell which of them answer: then there are links to all. An empty list only ever means that there is nothing.
//   - No boxes: space and thin lines divide a page. A menu at the side, icons, and tiles with large numbers take the best place and change nothing.
//   - A label is the term that Redis operators know, such as "Eviction policy". The explanation goes below it as help.
//
// The page has no truth of its own. Whatever it would have to work out, such as what stops without a machine or how much memory a copy needs, is a field of
// an answer: then the command line and alerts say the same. And it asks for the whole picture again when something has changed, instead of patching it
// together from events that could get lost.
//
// Type is the system's font, as one of our own would lack most names of the world; 13, 15, 18 and up to 32 px. Space is 4, 8, 12, 16, 24 or 44 px. Below
// 960 px tables become lists, and the menu moves to the thumb. Text has a contrast of at least 5.6 to 1 in both themes.
package console
