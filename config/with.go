package config

// With returns a copy of the current configuration, modified by change, for one of several nodes in
// a process. The copy has no file and no hooks, and does not see later changes to c.
func (c *Config) With(change func(*Settings)) *Config {
	next := c.Current().clone()
	change(next)
	d := &Config{options: c.options, defaults: c.defaults}
	d.current.Store(next)
	return d
}
