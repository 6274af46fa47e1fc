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

// serve begins to answer the others, until m.ctx ends. It may have ended: a machine can be on its way into a cluster when its manager is stopped.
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
	mux.HandleFunc("POST /operate", p.ofGeneration(p.serveOperate))
	mux.HandleFunc("POST /settle", p.ofGeneration(p.serveSettle))
	mux.HandleFunc("POST /restart", p.ofGeneration(p.serveRestart))
	server := &http.Server{Handler: mux, TLSConfig: &tls.Config{MinVersion: tls.VersionTLS13, GetConfigForClient: p.peers.config}, ReadHeaderTimeout: answersIn, IdleTimeout: 2 * time.Minute, ErrorLog: p.opt.Log.StandardLogger(nil)}
	at := s.Machines[p.Machine()].Host(ManagerPort)
	l, err := net.Listen("tcp", at)
	if err != nil {
		return fmt.Errorf("listen for other managers: %w", err)
	}
	context.AfterFunc(p.ctx, func() { _ = server.Close() }) // what is under way is repeated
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
	if json.Unmarshal([]byte(r.URL.Query().Get("seats")), &seats) == nil { // who asks may be where nobody would look for it
		p.peers.learn(seats)
	}
	answer(w, p.reporter.report(r.Context(), r.URL.Query().Has("figures")))
}

// servePort says whether a database could have a port here: "" or who is in the way.
func (p *peerServer) servePort(w http.ResponseWriter, r *http.Request) {
	port, err := strconv.Atoi(r.URL.Query().Get("port"))
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	answer(w, host.PortTaken(p.State().Machines[p.Machine()], port))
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
	answer(w, all)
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
	answer(w, true)
}

func answer(w http.ResponseWriter, v any) {
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(v) // who has asked is gone
}

// serveReach says whether this machine reaches an address: "" or why not.
func (p *peerServer) serveReach(w http.ResponseWriter, r *http.Request) {
	answer(w, requests.Reach(r.Context(), r.URL.Query().Get("address")))
}

// gone reports whether a machine that asks isn't in the cluster any more, and answers that.
func (p *peerServer) gone(w http.ResponseWriter, r *http.Request) bool {
	from, _ := strconv.Atoi(r.URL.Query().Get("from"))
	generation, revision := known(r)
	s := p.State()
	if s.Machines[from] != nil || s.Recovery != nil || !s.AfterRevision(generation, revision) {
		return false
	}
	http.Error(w, "this machine was removed from the cluster", http.StatusGone)
	return true
}

// serveState answers with the state if it is newer than that of the manager that asks. What the system database doesn't have yet counts for nobody
// else.
func (p *peerServer) serveState(w http.ResponseWriter, r *http.Request) {
	if p.gone(w, r) {
		return
	}
	s := p.stored()
	if generation, revision := known(r); s.Recovery != nil || !s.AfterRevision(generation, revision) {
		s = nil
	}
	answer(w, s)
}

// known returns the generation and the revision of the state that a manager has when it asks.
func known(r *http.Request) (generation, revision int64) {
	generation, _ = strconv.ParseInt(r.URL.Query().Get("generation"), 10, 64) // earlier releases know none
	revision, _ = strconv.ParseInt(r.URL.Query().Get("revision"), 10, 64)
	return generation, revision
}

// ofGeneration has only managers of this one's generation change something here.
func (p *peerServer) ofGeneration(run http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		theirs, _ := strconv.ParseInt(r.Header.Get(generationHeader), 10, 64) // earlier releases know none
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
	answer(w, true)
}

// serveJobLog is readLogHere for another manager.
func (p *peerServer) serveJobLog(w http.ResponseWriter, r *http.Request) {
	a := p.State().Actions[r.URL.Query().Get("id")]
	if a == nil {
		http.Error(w, "this machine does not know the action yet", http.StatusServiceUnavailable)
		return
	}
	text, err := p.logs.readLogHere(a)
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	answer(w, text)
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
	answer(w, v)
}

// servePlace looks at a place for another manager.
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
	answer(w, text)
}
