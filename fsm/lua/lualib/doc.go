// Package lualib implements the Lua libraries of Redis 7.0 for the engine below feature level 7:
// string, table, math, bit, cjson, cmsgpack and struct. They run inside the state machine, so every
// function returns the same result on every replica, and charges its steps and memory to a
// [Budget].
//
// Package lua provides math.random and math.randomseed, because it knows the seed. It also provides
// the base functions, such as pairs and pcall, except for unpack, whose bounded version is here.
package lualib
