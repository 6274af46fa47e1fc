// Package fsutil replaces files atomically and syncs directories.
//
// A replacement writes a temporary file beside the target, syncs it, renames it, and syncs the
// directory. A crash therefore leaves either the old content or the new one. [WriteFile] does this
// for content in memory, and [Create] for content that is streamed.
//
// The caller chooses the temporary name. One naming scheme would be simpler, but the code that
// cleans up each directory recognizes leftovers by name, including those of older releases.
package fsutil
