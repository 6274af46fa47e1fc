package peer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/nodeerr"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// This file carries the error of a request's handler back to the calling node, so that errors.Is
// works there and the caller can decide whether to retry. An error travels as its text. If the
// caller understands codes (Options.ErrorCodes), a service's error also carries the code of each
// known error that it wraps, and only the codes count. An error without codes is recognized by the
// texts that releases before 0.7.0 send.
//
// A handler may fail because its own call to a third node failed. That says nothing about the
// caller's request: ErrNotDelivered, in particular, would falsely promise that the handler did not
// run. Such errors therefore arrive as one of the following two.

var (
	// ErrRelayNotDelivered matches a RemoteError whose handler could not deliver a request of its own.
	ErrRelayNotDelivered = errors.New("peer: the handler's request was not delivered")
	// ErrRelayUnanswered matches a RemoteError whose handler timed out, was canceled or lost a
	// connection. The outcome of its work is unknown.
	ErrRelayUnanswered = errors.New("peer: the handler's request was not answered")
)

// A knownError is an error that errors.Is recognizes between nodes.
type knownError struct {
	code   byte
	err    error    // what the caller can match
	causes []error  // other errors of a handler that are sent as err
	legacy []string // substrings that identify err if there are no codes
}

// knownErrors is part of the wire format: never change or reuse a code or a text. A new entry needs
// no feature level, because receivers ignore unknown codes, but it affects every existing errors.Is
// test for its error. Check that none of them takes a remote error for a local one.
var knownErrors = []knownError{
	{1, ErrRelayNotDelivered, []error{ErrNotDelivered}, []string{"peer: not delivered"}},
	{2, ErrRelayUnanswered,
		[]error{ErrTimeout, ErrConnectionLost, context.DeadlineExceeded, context.Canceled},
		[]string{"peer: timed out", "peer: connection lost", "context deadline exceeded", "context canceled"}},
	{3, ErrCluster, nil, []string{"peer: not of the same cluster"}},
	{4, store.ErrNotLeader, nil, []string{"not the leader of the group"}},
	{5, store.ErrNoQuorum, nil, []string{"no quorum"}},
	{6, store.ErrLoading, nil, []string{"the state is being loaded"}},
	{7, store.ErrClosed, nil, []string{"the group is shut down"}},
	{8, store.ErrUncertain, nil, []string{"leadership was lost with the write in flight"}},
	{9, store.ErrTooLarge, nil, []string{"commands are too large for one log entry"}},
	{10, store.ErrNoSuchSnapshot, nil, []string{"there is no such snapshot"}},
	{11, slots.ErrChanged, nil, []string{"TRYAGAIN the cluster has changed meanwhile"}},
	{12, slots.ErrUsersChanged, nil, []string{"the users were changed meanwhile"}},
	{13, slots.ErrSettingsChanged, nil, []string{"the settings were changed meanwhile"}},
	{14, nodeerr.ErrNoCluster, nil, []string{"this node belongs to no cluster yet"}},
	{15, nodeerr.ErrNoControlLeader, nil, []string{"the control group has no leader at the moment"}},
	{16, nodeerr.ErrNotControlLeader, nil, []string{"not the leader of the control group"}},
	{17, nodeerr.ErrNoGroupLeader, []error{nodeerr.ErrNoControlLeader}, []string{"has no leader"}},
	{18, nodeerr.ErrNotGroupLeader, nil, []string{"this node doesn't lead group"}},
	{19, nodeerr.ErrNotAway, nil, []string{"hasn't been away for long enough to be taken for lost"}},
	{20, nodeerr.ErrJoining, nil, []string{"TRYAGAIN the node is joining others at the moment"}},
	{21, nodeerr.ErrOtherCluster, nil, []string{"another cluster answers"}},
	{22, nodeerr.ErrClusterHasKeys, nil, []string{"its cluster has keys"}},
	// A joining node is not a member, so it recognizes these refusals by their texts at every level.
	{23, nodeerr.ErrIneligible, nil,
		[]string{"is already busy", "was removed from this cluster", "has feature level"}},
}

// RemoteError is an error that the other node sent as its answer.
type RemoteError struct {
	// Msg is the remote error's text.
	Msg string
	// Refused says that the request did not reach its handler.
	Refused bool

	codes string // one byte for each known error
}

// Error returns the remote error's text.
func (e *RemoteError) Error() string { return e.Msg }

// Is reports whether the remote error wrapped target, which must be listed in knownErrors. A
// refusal, and nothing else, matches ErrNotDelivered.
func (e *RemoteError) Is(target error) bool {
	if target == ErrNotDelivered {
		return e.Refused
	}
	i := slices.IndexFunc(knownErrors, func(k knownError) bool { return k.err == target })
	switch {
	case i < 0:
		return false
	case e.codes != "":
		return strings.IndexByte(e.codes, knownErrors[i].code) >= 0
	}
	inText := func(text string) bool { return strings.Contains(e.Msg, text) }
	return slices.ContainsFunc(knownErrors[i].legacy, inText)
}

// Opaque reduces an error from another node to its text, and returns other errors unchanged. Use it
// before returning an error to code that would take it for the state of a local replica.
func Opaque(err error) error {
	if errors.As(err, new(*RemoteError)) {
		return errors.New(err.Error())
	}
	return err
}

// understandsCodes reports whether a caller may be sent codes. The cluster's feature level says
// nothing about a node outside it, such as an older one that asks to join.
func (m *Mux) understandsCodes(node, cluster string) bool {
	return cluster != "" && cluster == m.cluster() && m.opts.ErrorCodes != nil && m.opts.ErrorCodes(node)
}

// codesOf returns the codes of the known errors that err wraps.
func codesOf(err error) (codes []byte) {
	is := func(target error) bool { return errors.Is(err, target) }
	for _, k := range knownErrors {
		if is(k.err) || slices.ContainsFunc(k.causes, is) {
			codes = append(codes, k.code)
		}
	}
	return codes
}

// maxErrorText bounds the text of a remote error, in bytes.
const maxErrorText = 4096

// appendErrorFrame appends an answer of kindError. Only the class codeHandler may have codes. The
// payload has one of two forms:
//
//	u8 class, text
//	u8 codeKnown, u8 number of codes, one byte for each, text
func appendErrorFrame(dst []byte, id uint64, class byte, text string, codes ...byte) []byte {
	start := len(dst)
	dst = beginFrame(dst, kindError, id)
	if len(codes) > 0 {
		dst = append(append(dst, codeKnown, byte(len(codes))), codes...)
	} else {
		dst = append(dst, class)
	}
	dst = append(dst, text[:min(len(text), maxErrorText)]...)
	endFrame(dst, start, 0)
	return dst
}

// decodeErrorBody returns the error that a kindError frame carries.
func decodeErrorBody(body []byte) error {
	head := 1 // the number of bytes before the text
	if len(body) > 1 && body[0] == codeKnown {
		head = 2 + int(body[1])
	}
	switch {
	case len(body) < head || len(body) > head+maxErrorText:
		return fmt.Errorf("%w: error frame of %d bytes", ErrProtocol, len(body))
	case body[0] == codeHandler, body[0] == codeRefused:
		return &RemoteError{Msg: string(body[head:]), Refused: body[0] == codeRefused}
	case body[0] == codeKnown && head > 2:
		return &RemoteError{Msg: string(body[head:]), codes: string(body[2:head])}
	}
	return fmt.Errorf("%w: error code %d", ErrProtocol, body[0])
}
