package place

import (
	"cmp"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io"
	"math/big"
	"net"
	"net/textproto"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// ftpServer does what RFC 959, 3659 and 4217 say about the commands that are used here.
type ftpServer struct {
	root string
	l    *breaking
	tls  *tls.Config // nil: without

	noRestart      bool           // refuses REST before STOR, and overwriting, like ProFTPD
	ignoresRestart bool           // accepts REST before STOR, and writes from the start
	noMLSD, noMDTM bool           // vsftpd has only the second
	zone           *time.Location // of MDTM and LIST; nil: UTC
	timeQueries    atomic.Int64   // MDTM commands received

	refusesRename func(from, to string) bool // nil: never
}

// startFTP returns the URL of a directory that isn't there, with the password in it.
func startFTP(t *testing.T) (string, *breaking) {
	t.Helper()
	s := &ftpServer{root: t.TempDir(), l: listen(t)}
	s.start(t)
	return "ftp://ann:hush%2Fhush@" + s.l.Addr().String() + "/monday", s.l
}

// startFTPS is startFTP with TLS, for which the client has to ask.
func startFTPS(t *testing.T) (string, *breaking) {
	t.Helper()
	cert, file := certificate(t)
	s := &ftpServer{root: t.TempDir(), l: listen(t), tls: &tls.Config{Certificates: []tls.Certificate{cert}}}
	s.start(t)
	return "ftpes://ann:hush%2Fhush@" + s.l.Addr().String() + "/monday?cacert=" + url.QueryEscape(file), s.l
}

func certificate(t *testing.T) (tls.Certificate, string) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	own := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour), IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, IsCA: true, BasicConstraintsValid: true}
	der, err := x509.CreateCertificate(rand.Reader, own, own, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "ca.crt")
	if err := os.WriteFile(file, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o600); err != nil {
		t.Fatal(err)
	}
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, file
}

func (s *ftpServer) start(t *testing.T) {
	t.Cleanup(func() { s.l.Close() })
	// Ends with the listener, and each connection with its client.
	go func() {
		for {
			c, err := s.l.Accept()
			if err != nil {
				return
			}
			go (&ftpSession{s: s, c: textproto.NewConn(c), raw: c, cwd: "/"}).serve()
		}
	}()
}

type ftpSession struct {
	s       *ftpServer
	c       *textproto.Conn
	raw     net.Conn
	cwd     string
	passive net.Listener
	at      int64
	from    string
	private bool
	in      bool // logged in
}

func (f *ftpSession) serve() {
	defer func() { f.raw.Close() }()
	_ = f.c.PrintfLine("220 ready") // the client may be gone
	for {
		line, err := f.c.ReadLine()
		if err != nil {
			return
		}
		word, arg, _ := strings.Cut(line, " ")
		answer := f.answer(strings.ToUpper(word), arg)
		if f.c.PrintfLine("%s", answer) != nil || word == "QUIT" {
			return
		}
		if word == "AUTH" && strings.HasPrefix(answer, "234") {
			f.raw = tls.Server(f.raw, f.s.tls)
			f.c = textproto.NewConn(f.raw)
		}
	}
}

func (f *ftpSession) path(arg string) (file, inside string) {
	if !path.IsAbs(arg) {
		arg = path.Join(f.cwd, arg)
	}
	return filepath.Join(f.s.root, path.Clean(arg)), path.Clean(arg)
}

// outcome is the answer to what has worked or not.
func outcome(err error, good string) string {
	if err != nil {
		return "550 no"
	}
	return good
}

func (f *ftpSession) answer(word, arg string) string {
	file, inside := f.path(arg)
	info, err := os.Stat(file)
	switch {
	case word == "USER":
		return "331 password?"
	case word == "PASS":
		f.in = arg == "hush/hush" && (f.s.tls == nil || f.raw != nil && f.c != nil)
		if !f.in {
			return "530 no"
		}
		return "230 welcome"
	case word == "AUTH" && f.s.tls != nil:
		return "234 go on"
	case word == "FEAT" && f.s.noMDTM:
		return "211-these\r\n SIZE\r\n211 end"
	case word == "FEAT" && f.s.noMLSD:
		return "211-these\r\n MDTM\r\n SIZE\r\n211 end"
	case word == "FEAT":
		return "211-these\r\n MLST size*;type*;\r\n SIZE\r\n REST STREAM\r\n UTF8\r\n211 end"
	case word == "TYPE" || word == "OPTS" || word == "PBSZ" || word == "PROT":
		f.private = f.private || word == "PROT"
		return "200 good"
	case word == "QUIT":
		return "221 bye"
	case !f.in:
		return "530 who are you?"
	case word == "PWD":
		return fmt.Sprintf("257 %q is it", f.cwd)
	case word == "CWD" && (err != nil || !info.IsDir()):
		return "550 no such directory"
	case word == "CWD":
		f.cwd = inside
		return "250 good"
	case word == "MKD":
		return outcome(os.Mkdir(file, 0o700), "257 made")
	case word == "SIZE" && (err != nil || info.IsDir()):
		return "550 no such file"
	case word == "SIZE":
		return fmt.Sprintf("213 %d", info.Size())
	case word == "DELE" && err == nil && info.IsDir():
		return "550 a directory"
	case word == "DELE" || word == "RMD":
		return outcome(os.Remove(file), "250 deleted")
	case word == "RNFR":
		f.from = file
		return outcome(err, "350 to what?")
	case word == "RNTO" && f.s.refusesRename != nil && f.s.refusesRename(f.from, file):
		return "550 no"
	case word == "RNTO":
		return outcome(os.Rename(f.from, file), "250 renamed")
	case word == "REST":
		_, err := fmt.Sscan(arg, &f.at)
		return outcome(err, "350 go on")
	case word == "EPSV":
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return "425 no"
		}
		f.passive = l
		return fmt.Sprintf("229 (|||%d|)", l.Addr().(*net.TCPAddr).Port)
	case word == "MDTM" && err == nil:
		f.s.timeQueries.Add(1)
		return "213 " + info.ModTime().In(cmp.Or(f.s.zone, time.UTC)).Format("20060102150405")
	case word == "STOR" && f.s.noRestart && (f.at > 0 || err == nil):
		f.passive.Close()
		refusal := map[bool]string{true: "451 Append/Restart not permitted, try again", false: "550 Overwrite permission denied"}[f.at > 0]
		f.at = 0
		return refusal
	case word == "LIST":
		cwd, _ := f.path("")
		return f.transfer(word, cwd)
	case word == "MLSD" || word == "RETR" || word == "STOR":
		return f.transfer(word, file)
	}
	return "502 what?"
}

// transfer answers on the way, and returns the last answer.
func (f *ftpSession) transfer(word, file string) string {
	at := f.at
	f.at = 0
	if word == "STOR" && f.s.ignoresRestart {
		at = 0
	}
	defer f.passive.Close()
	flags := os.O_RDONLY
	if word == "STOR" {
		if flags = os.O_WRONLY | os.O_CREATE; at == 0 {
			flags |= os.O_TRUNC
		}
	}
	o, err := os.OpenFile(file, flags, 0o600)
	if err != nil {
		return "550 no such file"
	}
	defer o.Close()
	if f.c.PrintfLine("150 here it comes") != nil {
		return ""
	}
	raw, err := f.passive.Accept()
	if err != nil {
		return "425 nobody came"
	}
	c := net.Conn(&breakingConn{Conn: raw, l: f.s.l})
	if f.private {
		c = tls.Server(c, f.s.tls)
	}
	switch word {
	case "STOR":
		if _, err = o.Seek(at, io.SeekStart); err == nil {
			_, err = io.Copy(o, c)
		}
	case "RETR":
		if _, err = o.Seek(at, io.SeekStart); err == nil {
			_, err = io.Copy(c, o)
		}
	default:
		all, _ := o.ReadDir(-1) // it was checked by CWD
		for _, e := range all {
			info, bad := e.Info()
			kind := map[bool]string{true: "dir", false: "file"}[e.IsDir()]
			if bad == nil && err == nil && word == "LIST" {
				_, err = fmt.Fprintf(c, "%s 1 ann ann %d %s %s\r\n", info.Mode(), info.Size(), info.ModTime().In(cmp.Or(f.s.zone, time.UTC)).Format("Jan 02 15:04"), e.Name())
			} else if bad == nil && err == nil {
				_, err = fmt.Fprintf(c, "type=%s;size=%d;modify=%s; %s\r\n", kind, info.Size(), info.ModTime().UTC().Format("20060102150405"), e.Name())
			}
		}
	}
	if bad := c.Close(); err != nil || bad != nil {
		return "426 it broke"
	}
	return "226 done"
}
