// Package seeds gives randomized tests the same seed in every run, so that a new failure points to
// a change in the code. Set QUORATE_SEED=new to generate a seed for each test, as the longer runs
// do, or QUORATE_SEED=NUMBER to repeat a printed one.
package seeds
