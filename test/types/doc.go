// Package types is the conformance test for value types. It takes a small and a large value of every
// registered type through the codec, snapshots, rollback, replica comparison, slot migration,
// cross-shard transactions, regions and backups. Package sample is an example of such a type.
//
// # Adding a type
//
// Write testdata/NAME.txt, where NAME is the reply of TYPE. Each line has a role and a command:
//
//	# A comment.
//	create MERGING.PUSH $key first 12345 third
//	grow   MERGING.PUSH $key $pad $n
//	change MERGING.SET $key 1 changed-$n
//	change MERGING.PUSH $key added-$n
//	read   MERGING.GET $key
//
// A role may have several lines, which run in order. No command may reply with an error.
//
//   - create makes a small value at a missing key.
//   - grow follows create, and is repeated until the value takes more than 2 MiB of memory. A type
//     with a fixed size can delete the key and create a large value.
//   - change modifies a small or a large value, in a way that depends on $n and that read shows.
//     List every write that has its own way of changing the data structure. Include one that
//     overwrites existing content, and one that is not idempotent, if the type has them.
//   - read should show the whole content. Data that Encode loses is noticed only if read shows it.
//   - random is optional. It is for writes that depend on the time or on random numbers, which the
//     other roles must not. The test checks that their effects reproduce the result.
//
// Arguments are separated by white space, and there is no quoting. Anywhere in an argument, $key
// stands for the key, $n for a number that rises with each repetition, and $pad for 2 KiB of letters
// that depend on $n. A command may use no other key.
//
// Subtests are named check/type/size. To test one type, run:
//
//	go test -tags hooks ./test/types -run 'TestConformance//Sample-MG'
//
// The flag -types.large sets the size of large values in MiB. Above 8, regions send a copy of the
// slot instead of a delta.
//
// # Design
//
// Each family could instead call a test library with Go callbacks. That would be more flexible, but
// nothing would notice a family that does not call it, and each would start its own servers.
//
// Checks of the state machine run in this process, where they can stop between any two log entries.
// Each of the other checks starts servers that all types share. These servers are the test binary
// itself, because the product does not contain the sample.
//
// Redis's six types have data files too, which shows that objects behave as they do. They skip the
// checks that are specific to objects, and only their small values go to the servers.
package types
