// Package containers tests the container image and the Compose files with the local container
// engine.
package containers
