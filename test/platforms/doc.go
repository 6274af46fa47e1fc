// Package platforms type-checks the source code for other platforms.
//
// Compiling for one platform takes minutes of CPU time, mostly for the standard library. Platforms
// differ in which files are selected and in the sizes of types, and type checking covers both. Use
// "make cross" to compile.
package platforms
