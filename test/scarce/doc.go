// Package scarce lets a unit test on Linux run out of memory without using any.
package scarce
