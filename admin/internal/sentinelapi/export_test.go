package sentinelapi

// The tests of Process are in an external package, so that they can use the real Host from admin.

const NoGoodReplica = errNoGoodReplica

func (p *Process) ID() string                       { return p.id() }
func (p *Process) ConfigFile() string               { return p.o.Config.File() }
func (p *Process) AddScript(argv ...string)         { p.scripts.add(argv...) }
func (p *Process) CountScripts() (running, all int) { return p.scripts.count() }
