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

	"github.com/quorate/quorate/manager/cluster"
	"github.com/quorate/quorate/manager/host"
	"github.com/quorate/quorate/manager/requests"
)

// door is where other managers are answered: what they ask this machine, and what the leading one has it do.
type door struct{ *Manager }

// serve begins to answer the others, until m.ctx ends. It may have ended: a machine can be on its way into a cluster when its manager is stopped.
func (d door) serve() error {
	s := d.State()
	mux := http.NewServeMux()
	mux.HandleFunc("GET /report", d.serveReport)
	mux.HandleFunc("GET /port", d.servePort)
	mux.HandleFunc("GET /reach", d.serveReach)
	mux.HandleFunc("GET /state", d.serveState)
	mux.HandleFunc("GET /joblog", d.serveJobLog)
	mux.Handle("GET /figures", d.Figures())
	mux.HandleFunc("GET /serverlog", d.serveLog)
	mux.HandleFunc("GET /slowlog", d.serveLog)
	mux.HandleFunc("POST /place", d.servePlace)
	mux.HandleFunc("POST /operate", d.ofGeneration(d.serveOperate))
	mux.HandleFunc("POST /settle", d.ofGeneration(d.serveSettle))
	mux.HandleFunc("POST /restart", d.ofGeneration(d.serveRestart))
	server := &http.Server{Handler: mux, TLSConfig: &tls.Config{MinVersion: tls.VersionTLS13, GetConfigForClient: d.peers.config}, ReadHeaderTimeout: answersIn, IdleTimeout: 2 * time.Minute, ErrorLog: d.opt.Log.StandardLogger(nil)}
	at := s.Machines[d.Machine()].Host(ManagerPort)
	l, err := net.Listen("tcp", at)
	if err != nil {
		return fmt.Errorf("listen for other managers: %w", err)
	}
	context.AfterFunc(d.ctx, func() { _ = server.Close() }) // what is under way is repeated
	d.spawn(func() {
		if err := server.ServeTLS(l, "", ""); !errors.Is(err, http.ErrServerClosed) {
			d.opt.Log.Error("the listener for other managers failed", "reason", err)
		}
	})
	return nil
}

func (d door) serveReport(w http.ResponseWriter, r *http.Request) {
	if d.gone(w, r) {
		return
	}
	var seats map[int]cluster.MachineAddress
	if json.Unmarshal([]byte(r.URL.Query().Get("seats")), &seats) == nil { // who asks may be where nobody would look for it
		d.learn(seats)
	}
	answer(w, d.report(r.Context(), r.URL.Query().Has("figures")))
}

// servePort says whether a database could have a port here: "" or who is in the way.
func (d door) servePort(w http.ResponseWriter, r *http.Request) {
	port, err := strconv.Atoi(r.URL.Query().Get("port"))
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	answer(w, host.PortTaken(d.State().Machines[d.Machine()], port))
}

func (d door) serveOperate(w http.ResponseWriter, r *http.Request) {
	var o host.Operation
	if err := json.NewDecoder(io.LimitReader(r.Body, maxMessage)).Decode(&o); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	all, err := d.host.Operate(r.Context(), &o)
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	answer(w, all)
}

func (d door) serveRestart(w http.ResponseWriter, r *http.Request) {
	var server string
	err := json.NewDecoder(io.LimitReader(r.Body, maxMessage)).Decode(&server)
	if err == nil {
		err = d.servers.Restart(server)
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
func (d door) serveReach(w http.ResponseWriter, r *http.Request) {
	answer(w, requests.Reach(r.Context(), r.URL.Query().Get("address")))
}
