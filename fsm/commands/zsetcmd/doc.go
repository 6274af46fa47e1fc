// Package zsetcmd implements the sorted set and geo commands.
package zsetcmd
