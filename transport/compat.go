package transport

import (
	"crypto/tls"
	"io"

	"github.com/quorate/quorate/security"
)

// These functions remain for existing importers. New code calls the methods.

// Guest calls [Session.Guest].
func Guest(s *Session) io.Closer { return s.Guest() }

// SetGuest calls [Session.SetGuest].
func SetGuest(s *Session, guest io.Closer, proven bool) { s.SetGuest(guest, proven) }

// Secured calls [Session.Secured].
func Secured(s *Session) *tls.ConnectionState { return s.Secured() }

// Left calls [Session.Left].
func Left(s *Session) bool { return s.Left() }

// Refusals calls [Session.Refusals].
func Refusals(s *Session, most int) []security.Entry { return s.Refusals(most) }

// ForgetRefusals calls [Session.ForgetRefusals].
func ForgetRefusals(s *Session) { s.ForgetRefusals() }

// Anonymous calls [Server.Anonymous].
func Anonymous(s *Server, client int64) bool { return s.Anonymous(client) }

// AnonymousMayWrite calls [Server.AnonymousMayWrite].
func AnonymousMayWrite(s *Server) bool { return s.AnonymousMayWrite() }

// AskRegionNodes calls [Server.AskRegionNodes].
func AskRegionNodes(s *Server, request []byte) (answers [][]byte) { return s.AskRegionNodes(request) }
