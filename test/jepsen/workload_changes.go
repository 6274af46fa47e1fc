package main

// This file has the client operations that the workloads capture and mirror share. Every write
// stores a unique number, its version, in each key that it changes. An entry or a read therefore
// identifies its write.

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/test/poll"
)

const (
	captureStream  = "changes"
	capturedPrefix = "c:"
	// changesBlock is the argument of BLOCK. It is well below clientTimeout.
	changesBlock = "100"
	largestRead  = 500
	// finishTime limits each wait after the faults have ended.
	finishTime = 30 * time.Second

	// payScript moves money unless the payer is deep in debt. It returns the new balances.
	payScript = `if tonumber(redis.call('HGET', KEYS[1], 'balance') or 0) < -50 then return false end
for _, key in ipairs(KEYS) do redis.call('HSET', key, 'version', ARGV[1]) end
return {redis.call('HINCRBY', KEYS[1], 'balance', '-' .. ARGV[2]), redis.call('HINCRBY', KEYS[2], 'balance', ARGV[2])}`
)

// These clients have a special role. All others write.
const (
	readerClient = iota + 1
	groupClient
	operatorClient
	slowClient
)

var (
	// The value of these steps begins with the version that they write.
	versionWrites = []string{"set", "set-both", "script-both", "swap-expiring", "append", "set-version", "pay"}
	versionReads  = []string{"get", "last", "get-version"}
	// The value of these steps begins with the argument of COUNT.
	changeReads = []string{"changes-read", "changes-deliver", "changes-pending"}
)

var captureCommands = map[string]func(key, value string) []string{
	"changes-create":  template("CHANGES CREATE $key PREFIX " + capturedPrefix + " VALUES 64kb KEEP $0"),
	"changes-drop":    template("CHANGES DROP $key"),
	"changes-head":    template("CHANGES HEAD $key"),
	"changes-read":    template("XREAD COUNT $0 BLOCK " + changesBlock + " STREAMS $key $1"),
	"changes-group":   template("XGROUP CREATE $key $0 $1"),
	"changes-deliver": template("XREADGROUP GROUP $1 consumer COUNT $0 BLOCK " + changesBlock + " STREAMS $key >"),
	"changes-pending": template("XREADGROUP GROUP $1 consumer COUNT $0 STREAMS $key 0"),
	"changes-ack":     func(k, v string) []string { return append([]string{"XACK", k}, strings.Fields(v)...) },
	"changes-trim":    template("XTRIM $key MAXLEN $0"),

	"flush":     template("FLUSHALL"),
	"maxmemory": template("CONFIG SET maxmemory-policy volatile-random maxmemory $0"),
	"scan":      template("$0 $1 MATCH " + capturedPrefix + "* COUNT 1000"),

	"credit":      template("HINCRBY $key balance $0"),
	"set-version": template("HSET $key version $0"),
	"get-version": template("HGET $key version"),
	"swap-expiring": func(k, v string) []string {
		if integer(v)%5 == 0 { // these remain until they are evicted
			return []string{"SET", k, v, "EX", "86400", "GET"}
		}
		return append(commands["expiring"](k, v), "GET")
	},
	// The key is "payer payee", and the value is "version amount".
	"pay": func(k, v string) []string {
		return slices.Concat([]string{"EVAL", payScript, "2"}, strings.Fields(k), strings.Fields(v))
	},
}

// template returns a command in which $key is a step's key, and $N is word N of its value.
func template(text string) func(key, value string) []string {
	return func(key, value string) []string {
		args := strings.Fields(text)
		for i, arg := range args {
			if arg == "$key" {
				args[i] = key
			} else if arg[0] == '$' {
				args[i] = strings.Fields(value)[integer(arg[1:])]
			}
		}
		return args
	}
}

func streamStep(do string, args ...any) Step {
	return Step{Do: do, Key: captureStream, Value: strings.TrimSpace(fmt.Sprintln(args...))}
}

func readHead([]Op) [][]Step { return [][]Step{{streamStep("changes-head")}} }

func readVersion(key string) Step {
	switch {
	case strings.Contains(key, "account"):
		return Step{Do: "get-version", Key: key}
	case strings.Contains(key, "list"):
		return Step{Do: "last", Key: key}
	}
	return Step{Do: "get", Key: key}
}

// readCount returns a COUNT, which is sometimes so small that it splits an operation.
func (a *actor) readCount() int {
	if a.oneIn(4) {
		return 1 + a.r.IntN(3)
	}
	return largestRead
}

// try runs one command and returns it with its reply. It pauses only after an error.
func (a *actor) try(s Step) (Step, error) {
	o := a.client.do([]Step{s})
	if o.Outcome != OK {
		a.pauseAfter(o)
		return s, fmt.Errorf("%s: %s", o.summary(), o.Error)
	}
	return o.Steps[0], nil
}

// ack acknowledges the entries of a delivery.
func (a *actor) ack(delivery Step) {
	var ids []string
	for _, c := range delivery.changes() {
		ids = append(ids, c.id)
	}
	if len(ids) > 0 {
		a.do(streamStep("changes-ack", delivery.word(1), strings.Join(ids, " ")))
	}
}

// scan lists and reads the captured keys. The result is a step "data", whose reply consists of
// keys and their versions.
func (a *actor) scan() (Step, error) {
	data, command := Step{Do: "data"}, "SCAN"
	if a.plan.Cluster {
		command = "CLUSTERSCAN"
	}
	for cursor := "0"; ; {
		page, err := a.try(Step{Do: "scan", Value: command + " " + cursor})
		if err != nil {
			return data, err
		}
		for _, key := range page.Got[1:] {
			read, err := a.try(readVersion(key))
			if err != nil {
				return data, err
			}
			data.Got = append(data.Got, key, read.reply())
		}
		if cursor = page.Got[0]; cursor == "0" {
			return data, nil
		}
	}
}

// versions returns the result of a scan by key.
func (s Step) versions() map[string]string {
	versions := map[string]string{}
	for pair := range slices.Chunk(s.Got, 2) {
		versions[pair[0]] = pair[1]
	}
	return versions
}

// eventually repeats an attempt that must succeed once the faults have ended.
func eventually(attempt func() error) error {
	return poll.Until(context.Background(), finishTime, attempt)
}
