package lua

import (
	"crypto/sha1"
	"encoding/hex"
	"errors"
	"sync/atomic"

	glua "github.com/yuin/gopher-lua"

	"github.com/quorate/quorate/fsm/shebang"
)

// Flags of a script or function.
type Flags = shebang.Flags

// Script is a compiled script of EVAL. It is never changed.
type Script struct {
	SHA   string // of Body, 40 hexadecimal digits
	Body  string
	Flags Flags
	proto *glua.FunctionProto

	// Wrote lets the caller record that the last run reached a write. The engine does not use it.
	Wrote atomic.Bool
}

// SHA1 returns the name of a script: its SHA1 in hexadecimal.
func SHA1(body []byte) string {
	sum := sha1.Sum(body)
	return hex.EncodeToString(sum[:])
}

// NewScript compiles a script. The error's text is the error reply.
func NewScript(body string) (*Script, error) {
	flags, skip, problem := shebang.Script(body)
	if problem != "" {
		return nil, errors.New("ERR " + problem)
	}
	proto, err := compile(body[skip:], "user_script")
	if err != nil {
		return nil, errors.New("ERR Error compiling script (new function): " + err.Error())
	}
	return &Script{SHA: SHA1([]byte(body)), Body: body, Flags: flags, proto: proto}, nil
}
