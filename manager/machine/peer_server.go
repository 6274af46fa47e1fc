package machine

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"time"

	"github.com/quorate/quorate/manager/backups"
	"github.com/quorate/quorate/manager/cluster"
	"github.com/quorate/quorate/manager/host"
	"github.com/quorate/quorate/manager/requests"
	"github.com/quorate/quorate/manager/servers"
)

// This file is the internal API between the managers of a cluster. Each manager controls only its
// own machine's servers and files, so the others ask it for status, logs and commands. The
// cluster's state is versioned by a revision, which counts changes, and a generation, which changes
// when an operator recovers the cluster from a lost majority. Machines that return with an earlier
// generation must not operate the recovered servers.

// peerServer answers the requests of other managers on ManagerPort. Type peers is its client.
type peerServer struct {
	*core
	host      *host.Host
	servers   *servers.Set
	peers     *peers
	reporter  *reporter
	logs      *localLogs
	admission *admission
}

// serve starts answering other managers until p.ctx is done. It may be done already, if the manager
// was stopped while joining a cluster.
func (p *peerServer) serve(metrics http.Handler) error {
	s := p.State()
	mux := http.NewServeMux()
	mux.HandleFunc("GET /report", p.serveReport)
	mux.HandleFunc("GET /port", p.servePort)
	mux.HandleFunc("GET /reach", p.serveReach)
	mux.HandleFunc("GET /state", p.serveState)
	mux.HandleFunc("GET /joblog", p.serveJobLog)
	mux.Handle("GET /figures", metrics)
	mux.HandleFunc("GET /serverlog", p.serveLog)
	mux.HandleFunc("GET /slowlog", p.serveLog)
	mux.HandleFunc("POST /place", p.servePlace)
	mux.HandleFunc("POST /operate", p.requireGeneration(p.serveOperate))
	mux.HandleFunc("POST /settle", p.requireGeneration(p.serveSettle))
	mux.HandleFunc("POST /restart", p.requireGeneration(p.serveRestart))
	server := &http.Server{Handler: mux, TLSConfig: &tls.Config{MinVersion: tls.VersionTLS13, GetConfigForClient: p.peers.config}, ReadHeaderTimeout: requestTimeout, IdleTimeout: 2 * time.Minute, ErrorLog: p.opt.Log.StandardLogger(nil)}
	at := s.Machines[p.Machine()].Host(ManagerPort)
	l, err := net.Listen("tcp", at)
	if err != nil {
		return fmt.Errorf("listen for other managers: %w", err)
	}
	context.AfterFunc(p.ctx, func() { _ = server.Close() }) // Callers retry interrupted requests.
	p.spawn(func() {
		if err := server.ServeTLS(l, "", ""); !errors.Is(err, http.ErrServerClosed) {
			p.opt.Log.Error("the listener for other managers failed", "reason", err)
		}
	})
	return nil
}

func (p *peerServer) serveReport(w http.ResponseWriter, r *http.Request) {
	if p.gone(w, r) {
		return
	}
	var seats map[int]cluster.MachineAddress
	if json.Unmarshal([]byte(r.URL.Query().Get("seats")), &seats) == nil {
		// The caller may have moved to an unknown address.
		p.peers.learn(seats)
	}
	writeJSON(w, p.reporter.report(r.Context(), r.URL.Query().Has("figures")))
}

// servePort responds with the reason why a port is unavailable here, or "".
func (p *peerServer) servePort(w http.ResponseWriter, r *http.Request) {
	port, err := strconv.Atoi(r.URL.Query().Get("port"))
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	writeJSON(w, host.PortTaken(p.State().Machines[p.Machine()], port))
}

func (p *peerServer) serveOperate(w http.ResponseWriter, r *http.Request) {
	var o host.Operation
	if err := json.NewDecoder(io.LimitReader(r.Body, maxMessage)).Decode(&o); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	all, err := p.host.Operate(r.Context(), &o)
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	writeJSON(w, all)
}

func (p *peerServer) serveRestart(w http.ResponseWriter, r *http.Request) {
	var server string
	err := json.NewDecoder(io.LimitReader(r.Body, maxMessage)).Decode(&server)
	if err == nil {
		err = p.servers.Restart(server)
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	writeJSON(w, true)
}

func writeJSON(w http.ResponseWriter, v any) {
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(v) // An error means that the caller has disconnected.
}

// serveReach responds with the reason why this machine cannot reach an address, or "".
func (p *peerServer) serveReach(w http.ResponseWriter, r *http.Request) {
	writeJSON(w, requests.Reach(r.Context(), r.URL.Query().Get("address")))
}

// gone reports whether the caller has been removed from the cluster, and if so responds with 410
// Gone. See leave.go.
func (p *peerServer) gone(w http.ResponseWriter, r *http.Request) bool {
	from, _ := strconv.Atoi(r.URL.Query().Get("from"))
	generation, revision := callerVersion(r)
	s := p.State()
	if s.Machines[from] != nil || s.Recovery != nil || !s.AfterRevision(generation, revision) {
		return false
	}
	http.Error(w, "this machine was removed from the cluster", http.StatusGone)
	return true
}

// serveState responds with the state if it is newer than the caller's. It withholds a recovered
// state that is not in the system database yet.
func (p *peerServer) serveState(w http.ResponseWriter, r *http.Request) {
	if p.gone(w, r) {
		return
	}
	s := p.stored()
	if generation, revision := callerVersion(r); s.Recovery != nil || !s.AfterRevision(generation, revision) {
		s = nil
	}
	writeJSON(w, s)
}

// callerVersion returns the generation and revision of the caller's state.
func callerVersion(r *http.Request) (generation, revision int64) {
	// Older releases send none.
	generation, _ = strconv.ParseInt(r.URL.Query().Get("generation"), 10, 64)
	revision, _ = strconv.ParseInt(r.URL.Query().Get("revision"), 10, 64)
	return generation, revision
}

// requireGeneration rejects requests from managers of another generation.
func (p *peerServer) requireGeneration(run http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		// Older releases send none.
		theirs, _ := strconv.ParseInt(r.Header.Get(generationHeader), 10, 64)
		if theirs != generation(p.cluster.Load()) {
			http.Error(w, "the cluster was recovered, and one of the two machines has not learned of it yet", http.StatusConflict)
			return
		}
		run(w, r)
	}
}

// serveSettle answers another manager whose server has started.
func (p *peerServer) serveSettle(w http.ResponseWriter, r *http.Request) {
	q := &settleRequest{}
	if err := json.NewDecoder(io.LimitReader(r.Body, maxMessage)).Decode(q); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	if err := p.admission.settleHere(r.Context(), q); err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	writeJSON(w, true)
}

// serveJobLog responds with the log of a local job.
func (p *peerServer) serveJobLog(w http.ResponseWriter, r *http.Request) {
	a := p.State().Actions[r.URL.Query().Get("id")]
	if a == nil {
		http.Error(w, "this machine does not know the action yet", http.StatusServiceUnavailable)
		return
	}
	text, err := p.logs.jobLog(a)
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	writeJSON(w, text)
}

func (p *peerServer) serveLog(w http.ResponseWriter, r *http.Request) {
	q := r.URL.Query()
	most, err := strconv.Atoi(q.Get("most"))
	var v any
	switch {
	case err != nil || most < 1 || most > maxMessage:
		err = errors.New("most: invalid or out of range")
	case r.URL.Path == "/slowlog":
		v, err = p.logs.slowCommands(r.Context(), q.Get("server"), most)
	default:
		v, err = p.logs.serverLog(q.Get("server"), most)
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	writeJSON(w, v)
}

// servePlace inspects a backup location for another manager.
func (p *peerServer) servePlace(w http.ResponseWriter, r *http.Request) {
	q := &backups.Question{}
	err := json.NewDecoder(io.LimitReader(r.Body, maxMessage)).Decode(q)
	if err != nil || q.Location == nil {
		http.Error(w, "the request has no backup location", http.StatusBadRequest)
		return
	}
	text, err := newLooker(p.opt.Dir, p.servers).Look(r.Context(), q)
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	writeJSON(w, text)
}
