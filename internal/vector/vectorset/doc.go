// Package vectorset implements a set of named vectors that can be cloned in constant time.
package vectorset
