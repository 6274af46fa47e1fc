// Package sample is the example of a command family that adds a value type. The type is an array of
// strings. Only tests register it; a real family lives in fsm/commands and is listed there.
//
// A family has three parts. The data structure implements [keyspace.Object]. The codec converts it
// to and from RDB items, and to client commands. The handlers are written against package call.
// Snapshots, rollback, slot migration, regions and backups need no code here, and package types
// tests all of them from one data file.
//
// The array is registered twice, so that the tests cover both values of ObjectType.Merges. That is
// why the handlers are methods, and why an array points to its type. A family with one type can use
// plain functions and a package-level variable.
package sample
