package rest

import (
	"net/http"
	"runtime"
	"strconv"

	"github.com/quorate/quorate/manager/machine"
	"github.com/quorate/quorate/manager/route"
	"github.com/quorate/quorate/manager/sso"
	"github.com/quorate/quorate/manager/state"
)

// bootstrapRequest is the body of a request to create or join a cluster.
type bootstrapRequest struct {
	Action  string `json:"action"`
	Cluster struct {
		Name  string   `json:"name"`
		Nodes []string `json:"nodes"`
	} `json:"cluster"`
	Credentials struct {
		Username string `json:"username"`
		Password string `json:"password"`
	} `json:"credentials"`
	Node struct {
		Identity struct {
			Address  string   `json:"addr"`
			External []string `json:"external_addr"`
			Zone     string   `json:"rack_id"`
		} `json:"identity"`
	} `json:"node"`
}

// bootstrap adds the routes for creating and joining a cluster. They need no login, because no
// users exist before the cluster does, and health checks keep using GET /v1/bootstrap afterwards.
func (a *api) bootstrap() {
	a.open("GET /v1/bootstrap", func(w http.ResponseWriter, r *http.Request) {
		s := a.m.State()
		in := s == nil
		if s != nil {
			_, err := a.login(s, r)
			in = err == nil
		}
		all := a.progress(in)
		if s != nil && sso.Vouched(s) != "" {
			all["login_url"] = sso.LoginPath // where browsers start single sign-on
		}
		write(w, http.StatusOK, all)
	})
	a.open("POST "+machine.JoinPath, func(w http.ResponseWriter, r *http.Request) {
		body, err := route.Read(r)
		if err != nil {
			fail(w, err)
			return
		}
		v, err := a.m.Admit(r.Context(), r.RemoteAddr, r.TLS, body)
		if err != nil {
			fail(w, err)
			return
		}
		write(w, http.StatusOK, v)
	})
	a.open("POST /v1/bootstrap/{action}", func(w http.ResponseWriter, r *http.Request) {
		body, err := route.Read(r)
		if err != nil {
			fail(w, err)
			return
		}
		var o bootstrapRequest
		if err := decode(body, &o); err != nil {
			fail(w, err)
			return
		}
		place := machine.Place{Address: o.Node.Identity.Address, External: o.Node.Identity.External, Zone: o.Node.Identity.Zone}
		var problem *state.Problem
		switch r.PathValue("action") {
		case "create_cluster":
			problem = a.m.Create(o.Cluster.Name, o.Credentials.Username, o.Credentials.Password, place)
		case "join_cluster":
			problem = a.m.Join(o.Cluster.Nodes, o.Credentials.Username, o.Credentials.Password, place)
		default:
			problem = &state.Problem{Code: "not_found", Text: "unknown action: expected create_cluster or join_cluster", Missing: true}
		}
		if problem != nil {
			fail(w, problem)
			return
		}
		write(w, http.StatusOK, a.progress(true))
	})
}

// progress returns the bootstrap status. It includes errors and details of the machine only if
// known is set, which hides them from unauthenticated clients once there is a cluster.
func (a *api) progress(known bool) map[string]any {
	p := a.m.Progress()
	status := map[string]any{"state": p.State}
	if !p.Began.IsZero() {
		status["start_time"] = timestamp(p.Began)
	}
	if !p.End.IsZero() {
		status["end_time"] = timestamp(p.End)
	}
	if p.Code != "" && known {
		status["error_code"], status["error_details"] = p.Code, map[string]string{"message": p.Text}
	}
	all := map[string]any{"bootstrap_status": status}
	if known {
		all["local_node_info"] = a.local()
	}
	return all
}

// local describes this machine, whether or not it is in a cluster.
func (a *api) local() map[string]any {
	about := a.m.About()
	return map[string]any{
		"uid": strconv.Itoa(a.m.Machine()), "software_version": about.Version, "cores": runtime.NumCPU(), "total_memory": about.Memory,
		"uptime": about.Up, "architecture": architecture(), "os_name": about.System, "os_version": about.SystemVersion,
		"persistent_storage_path": about.Dir, "persistent_storage_size": about.Disk, "available_addresses": about.Addresses,
	}
}

// architecture returns the processor's name as uname does.
func architecture() string {
	switch runtime.GOARCH {
	case "amd64":
		return "x86_64"
	case "arm64":
		return "aarch64"
	}
	return runtime.GOARCH
}
