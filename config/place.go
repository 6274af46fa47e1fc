package config

import "strings"

// This file connects the configuration to facts that are known only at run time: the line that set
// a directive, for log messages; the data directory that the server chose at startup (its "place");
// and the server from which it currently replicates.

// LineOf returns the number of the last line of the configuration file that sets the directive, or
// 0 if the file itself doesn't decide its value. An unknown name panics.
func (c *Config) LineOf(name string) int {
	d := mustFind(name)
	content, err := reread(c.path)
	if err != nil {
		return 0
	}
	text, err := DecodeText(content)
	if err != nil {
		return 0
	}
	places := parseDocument(text).places[d]
	s, err := c.options.parse(text, c.defaults)
	if err != nil || len(places) == 0 || d.value.get(s) != d.value.get(c.Current()) {
		return 0
	}
	return places[len(places)-1] + 1
}

// PlaceData sets the name of the data directory within dir, which applies if quorate-data-dir is
// not set. It differs from DataName for a second server in the same directory. Call it at startup,
// before other code reads the configuration.
func (c *Config) PlaceData(name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	next := c.Current().clone()
	next.place = name
	c.current.Store(next)
}

// AppendName returns the base name of the append-only files. A second server in the same directory
// adds its port to the default name, so that it does not overwrite the first server's files.
func (s *Settings) AppendName() string {
	if port, ok := strings.CutPrefix(s.place, DataName); ok && s.AppendFilename == defaultAppendName {
		return strings.TrimSuffix(defaultAppendName, ".aof") + port + ".aof"
	}
	return s.AppendFilename
}

const defaultAppendName = "appendonly.aof"

// Follows sets the replicaof directive to "host port" or "", as REPLICAOF does in Redis, so that
// CONFIG GET shows it and CONFIG REWRITE saves it.
func (c *Config) Follows(master string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	next := c.Current().clone()
	if next.ReplicaOf == master {
		return
	}
	next.ReplicaOf = master
	c.current.Store(next)
	for _, w := range c.watchers {
		if w.name == "replicaof" {
			w.fn(next)
		}
	}
}
