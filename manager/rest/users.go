package rest

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/machine"
	"github.com/quorate/quorate/manager/session"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/users"
)

// editor returns an editor of users and permissions that acts on behalf of the caller.
func (a *api) editor(r *request) users.Editor {
	return users.Editor{Cluster: a.m.Operator(), By: r.who, Try: r.dryRun()}
}

// userFields is the request body for creating or changing a user. Absent fields keep their values.
type userFields struct {
	Email    *string   `json:"email"`
	Name     *string   `json:"name"`
	Password string    `json:"password"`
	Roles    *[]int    `json:"role_uids"`
	Role     string    `json:"role"` // a management level, for clients that predate role_uids
	Method   string    `json:"auth_method"`
	Alerts   *bool     `json:"email_alerts"`
	Of       *[]string `json:"bdbs_email_alerts"`
	Cluster  *bool     `json:"cluster_email_alerts"`
	// Read-only fields, which are accepted and ignored because clients send them back.
	ID      json.RawMessage `json:"uid"`
	Status  json.RawMessage `json:"status"`
	Issued  json.RawMessage `json:"password_issue_date"`
	Account json.RawMessage `json:"database_user"`
}

func readUser(body []byte) (*userFields, error) {
	in := &userFields{}
	if err := decodeAll(body, in); err != nil {
		return nil, err
	}
	if in.Method != "" && in.Method != "regular" {
		return nil, state.Invalid("invalid_param", "auth_method: %.40q is not supported; use regular (password authentication)", in.Method)
	}
	return in, nil
}

func (in *userFields) edit(s *state.State, u *state.User) error {
	for to, from := range map[*string]*string{&u.Email: in.Email, &u.Name: in.Name} {
		if from != nil {
			*to = *from
		}
	}
	switch {
	case in.Roles != nil:
		u.Roles = slices.Clone(*in.Roles)
	case in.Role != "" && in.Role != roleOf(s, u): // an unchanged value must not reset the roles
		u.Roles = nil
		for _, id := range slices.Sorted(maps.Keys(s.Roles)) {
			if r := s.Roles[id]; string(r.Management) == in.Role && r.Databases == nil {
				u.Roles = []int{id}
				break
			}
		}
		if u.Roles == nil {
			return state.Invalid("invalid_param", "role: no role has the management level %.40q", in.Role)
		}
	}
	if in.Alerts != nil {
		u.Mail.Off = !*in.Alerts
	}
	if in.Of != nil {
		u.Mail.Databases = *in.Of
	}
	if in.Cluster != nil {
		u.Mail.Cluster = *in.Cluster
	}
	return nil
}

// roleOf returns a user's highest management level.
func roleOf(s *state.State, u *state.User) string {
	var all []access.Management
	for _, g := range s.GrantsOf(u) {
		all = append(all, g.Role)
	}
	return string(access.Strongest(all))
}

// user returns the API representation of a user.
func user(s *state.State, u *state.User) map[string]any {
	status := "active"
	switch now := time.Now(); {
	case s.IsLocked(u, now):
		status = "locked"
	case s.Cluster.PasswordsExpired(u, now):
		status = "password_expired"
	}
	since := s.Cluster.Created // the fallback for passwords stored without an issue date
	for _, l := range u.Logins() {
		if l.Since.After(since) {
			since = l.Since
		}
	}
	return map[string]any{"uid": u.ID, "email": u.Email, "name": u.Name, "role": roleOf(s, u), "role_uids": orEmpty(u.Roles), "auth_method": "regular", "status": status,
		"password_issue_date": timestamp(since), "email_alerts": !u.Mail.Off, "bdbs_email_alerts": orEmpty(u.Mail.Databases), "cluster_email_alerts": u.Mail.Cluster,
		"database_user": u.Account()}
}

// users adds the routes for cluster users, their permissions and tokens.
func (a *api) users() {
	a.handle("GET /v1/users", access.ViewUsers, func(r *request) (any, error) {
		all := []any{}
		for _, u := range r.s.Cluster.UserList() {
			all = append(all, user(r.s, u))
		}
		return all, nil
	})
	a.handle("GET /v1/users/{uid}", access.ViewUsers, func(r *request) (any, error) {
		u, err := r.user()
		if err != nil {
			return nil, err
		}
		return user(r.s, u), nil
	})
	a.handle("POST /v1/users", access.CreateUser, func(r *request) (any, error) {
		in, err := readUser(r.body)
		if err != nil {
			return nil, err
		}
		u := state.User{}
		if err := in.edit(r.s, &u); err != nil {
			return nil, err
		}
		drawn := ""
		if in.Password == "" {
			if drawn, err = users.GeneratePassword(r.s.Cluster.Passwords()); err != nil {
				return nil, err
			}
			in.Password = drawn
		}
		made, s, err := a.editor(r).CreateUser(r.Context(), u, in.Password)
		if err != nil {
			return nil, err
		}
		all := user(s, made)
		if drawn != "" && !r.dryRun() { // a generated password is returned only once
			all["password"] = drawn
		}
		return all, nil
	})
	// Users may change their own name, password and e-mail settings.
	a.handle("PUT /v1/users/{uid}", access.OwnAccount, func(r *request) (any, error) {
		u, err := r.user()
		if err != nil {
			return nil, err
		}
		if u.ID != r.who.User && !r.who.MayEverywhere(access.UpdateUser) {
			return nil, notOwn()
		}
		in, err := readUser(r.body)
		if err != nil {
			return nil, err
		}
		now, s, err := a.editor(r).ChangeUser(r.Context(), u.ID, in.Password, func(u *state.User) error { return in.edit(r.s, u) })
		if err != nil {
			return nil, err
		}
		return user(s, now), nil
	})
	a.handle("DELETE /v1/users/{uid}", access.DeleteUser, func(r *request) (any, error) {
		id, err := r.number("uid")
		if err != nil {
			return nil, err
		}
		return map[string]any{}, a.editor(r).DeleteUser(r.Context(), id)
	})
	// Redis Enterprise has no such route: it clears a lockout by setting a new password.
	a.handle("POST /v1/users/actions/unlock", access.UpdateUser, func(r *request) (any, error) {
		var in struct {
			Username string `json:"username"` // or e-mail address
		}
		if err := decodeAll(r.body, &in); err != nil {
			return nil, err
		}
		return map[string]any{}, machine.Users{Manager: a.m}.Unlock(r.Context(), r.who.Name, in.Username)
	})
	a.handle("GET /v1/users/role", access.OwnAccount, func(r *request) (any, error) {
		return map[string]any{"role": r.strongest()}, nil
	})
	a.handle("GET /v1/users/permissions", access.OwnAccount, func(*request) (any, error) {
		all := map[string]any{}
		for _, m := range access.Managements {
			all[string(m)] = map[string]any{"api_permissions": m.Rights()}
		}
		return all, nil
	})
	a.handle("GET /v1/users/permissions/{role}", access.OwnAccount, func(r *request) (any, error) {
		m := access.Management(r.PathValue("role"))
		if !slices.Contains(access.Managements, m) {
			return nil, &state.Problem{Code: "not_found", Text: fmt.Sprintf("unknown management level: expected one of %v", access.Managements), Missing: true}
		}
		return map[string]any{string(m): map[string]any{"api_permissions": m.Rights()}}, nil
	})
	for _, route := range []string{"POST /v1/users/authorize", "POST /v1/users/refresh_jwt"} {
		a.handle(route, access.OwnAccount, a.authorize)
	}
}

func notOwn() error {
	return &state.Problem{Code: "unauthorized_action", Text: "changing another user requires the permission update_user"}
}

// strongest returns the caller's highest management level.
func (r *request) strongest() access.Management {
	var all []access.Management
	for _, g := range r.who.Grants {
		all = append(all, g.Role)
	}
	return access.Strongest(all)
}

// user returns the user that the path names.
func (r *request) user() (*state.User, error) {
	id, err := r.number("uid")
	if err != nil {
		return nil, err
	}
	if u := r.s.Cluster.UserByID(id); u != nil {
		return u, nil
	}
	return nil, &state.Problem{Code: "user_not_exist", Text: "user " + r.PathValue("uid") + " does not exist", Missing: true}
}

// authorize issues a JWT that the caller can use instead of a password until it expires.
func (a *api) authorize(r *request) (any, error) {
	in := struct {
		Seconds int `json:"ttl"`
	}{int(session.TokenLasts.Seconds())}
	if len(r.body) > 0 {
		if err := decodeAll(r.body, &in); err != nil {
			return nil, err
		}
	}
	switch {
	case r.who.How == access.Machine:
		return nil, state.Invalid("unauthorized_action", "%s is authenticated without a password and cannot request a token", r.who.Name)
	case r.who.By != "" && r.who.How == access.Token:
		return nil, state.Invalid("unauthorized_action", "the identity of %s must be verified again: log in again to get a new token", r.who.Name)
	case r.who.Expired:
		return nil, &state.Problem{Code: "password_expired", Text: "the password has expired: change it with PUT /v1/users/password"}
	case in.Seconds < 1 || in.Seconds > int(session.LongestLife.Seconds()):
		return nil, state.Invalid("invalid_param", "ttl: %d must be between 1 and %.0f seconds", in.Seconds, session.LongestLife.Seconds())
	}
	token, err := session.NewToken(r.s, r.who, time.Duration(in.Seconds)*time.Second, time.Now())
	return map[string]any{"access_token": token}, err
}

// lockout holds the login lockout fields of PUT /v1/cluster. Absent fields keep their values.
type lockout struct {
	Threshold  *int `json:"login_lockout_threshold"`
	ResetAfter *int `json:"login_lockout_counter_reset_after"`
	Duration   *int `json:"login_lockout_duration"`
}

func (l lockout) edit(rules *state.Lockout) {
	for to, from := range map[*int]*int{&rules.Threshold: l.Threshold, &rules.ResetAfter: l.ResetAfter, &rules.Duration: l.Duration} {
		if from != nil {
			*to = *from
		}
	}
}

// passwordRules holds the password policy fields of PUT /v1/cluster.
type passwordRules struct {
	Complex *bool `json:"password_complexity"`
	Least   *int  `json:"password_min_length"` // applies only with Complex
	Days    *int  `json:"password_expiration_duration"`
}

func (p passwordRules) edit(rules *state.PasswordRules) {
	if p.Complex != nil {
		rules.Complex = *p.Complex
	}
	for to, from := range map[*int]*int{&rules.Least: p.Least, &rules.Days: p.Days} {
		if from != nil {
			*to = *from
		}
	}
}

func showPasswordRules(rules state.PasswordRules) map[string]any {
	return map[string]any{"password_complexity": rules.Complex, "password_min_length": rules.Least, "password_expiration_duration": rules.Days}
}
