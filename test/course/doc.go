// Package course runs the Redis Enterprise exercises of the course "Running Redis at Scale"
// verbatim. Each script is one exercise, and begins with the number of its unit.
package course
