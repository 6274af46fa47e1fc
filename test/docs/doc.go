// Package docs checks that the generated pages are up to date, and verifies the names, defaults,
// links and benchmark results in the manual.
package docs
