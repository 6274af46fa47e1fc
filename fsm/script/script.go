package script

import (
	"crypto/sha1"
	"encoding/hex"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/quorate/quorate/fsm/luavm"
	"github.com/quorate/quorate/fsm/shebang"
	"github.com/quorate/quorate/rules"
)

// Script is a script of EVAL or SCRIPT LOAD. It is safe for concurrent use.
type Script struct {
	SHA          string // of Body, as 40 hexadecimal digits
	Body         string
	Flags        shebang.Flags
	Queries      bool  // NamesQuery of Body
	CompileBytes int64 // see luavm.CompileBytes

	// Wrote is a hint, local to this process, that the last run reached a write command.
	Wrote atomic.Bool

	source string // Body without its "#!" line
	proto  lazy[*luavm.Proto]
	legacy lazy[legacyScript]
}

// lazy holds the result of a deterministic computation. Concurrent callers wait for the first,
// because it may need much memory.
type lazy[T any] struct {
	mu   sync.Mutex
	done atomic.Pointer[outcome[T]]
}

type outcome[T any] struct {
	value T
	err   error
}

func (l *lazy[T]) get(compute func() (T, error)) (T, error) {
	o := l.done.Load()
	if o != nil {
		return o.value, o.err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if o = l.done.Load(); o == nil {
		o = new(outcome[T])
		o.value, o.err = compute()
		l.done.Store(o)
	}
	return o.value, o.err
}

// SHA1 returns the name of a script.
func SHA1(body []byte) string {
	sum := sha1.Sum(body)
	return hex.EncodeToString(sum[:])
}

// New returns a script without compiling it. The text of the error is the error reply.
func New(body string) (*Script, error) {
	flags, skip, problem := shebang.Script(body)
	if problem != "" {
		return nil, errors.New("ERR " + problem)
	}
	return &Script{SHA: SHA1([]byte(body)), Body: body, Flags: flags, Queries: NamesQuery(body),
		CompileBytes: luavm.CompileBytes(body[skip:]), source: body[skip:]}, nil
}

// Compile compiles the script for the engine of a level. The text of the error is the error reply.
func (s *Script) Compile(level rules.Level) (err error) {
	if level.Has(rules.LuaEngine) {
		_, err = s.compiled()
	} else {
		_, err = s.compiledLegacy()
	}
	return err
}

func (s *Script) compiled() (*luavm.Proto, error) {
	return s.proto.get(func() (*luavm.Proto, error) {
		p, err := luavm.Compile(s.source, "@user_script")
		if err != nil {
			return nil, errors.New("ERR Error compiling script (new function): " + err.Error())
		}
		return p, nil
	})
}
