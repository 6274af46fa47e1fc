package rest

import (
	"net/http"

	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/manager/machine"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/users"
)

// password adds the routes for the passwords of cluster users: PUT replaces all, POST adds one and
// DELETE removes one. Setting one's own password here requires the old one. Callers with the
// update_user permission can set other users' passwords without it. That includes the owner of the
// local socket, who can therefore always restore access.
func (a *api) password() {
	for _, method := range []string{http.MethodPut, http.MethodPost, http.MethodDelete} {
		a.handle(method+" /v1/users/password", access.OwnAccount, func(r *request) (any, error) {
			var in struct {
				Username string `json:"username"` // or e-mail address; "" means the caller
				Old      string `json:"old_password"`
				New      string `json:"new_password"`
			}
			if err := decodeAll(r.body, &in); err != nil {
				return nil, err
			}
			if in.Username == "" {
				in.Username = r.who.Name
			}
			u := r.s.Cluster.User(in.Username)
			if u == nil && r.who.MayEverywhere(access.UpdateUser) {
				return nil, &state.Problem{Code: "user_not_exist", Text: "no user has this name", Missing: true}
			}
			own := u != nil && u.ID == r.who.User
			if !own && !r.who.MayEverywhere(access.UpdateUser) {
				return nil, notOwn()
			}
			all := map[string]any{}
			if method != http.MethodDelete && in.New == "" {
				if own {
					return nil, state.Invalid("missing_field", "new_password is required")
				}
				drawn, err := users.GeneratePassword(r.s.Cluster.Passwords())
				if err != nil {
					return nil, err
				}
				in.New, all["password"] = drawn, drawn // a generated password is returned only once
			}
			if own { // Wrong guesses count toward the lockout.
				right, err := machine.Users{Manager: a.m}.Login(r.s, u, in.Old, r.RemoteAddr)
				if err != nil {
					return nil, err
				}
				if !right && method == http.MethodDelete {
					return nil, &state.Problem{Code: "password_not_found", Text: "the user does not have this password", Missing: true}
				}
				if !right {
					return nil, state.Invalid("password_incorrect", "old_password is not the password of %s. To reset a forgotten password, run \"rladmin cluster reset_password\" on a machine of the cluster as the user who runs its manager", u.Key())
				}
				if in.Old == in.New && method != http.MethodDelete {
					return nil, state.Invalid("new_password_same_as_current", "the new password must differ from the old one")
				}
			}
			what, edit := events.PasswordChanged, users.Replace
			switch method {
			case http.MethodPost:
				what, edit = events.PasswordAdded, users.Add
			case http.MethodDelete:
				what, edit, in.New = events.PasswordRemoved, users.Without(in.Old), ""
			}
			return all, a.editor(r).Passwords(r.Context(), u.Key(), in.New, what, edit)
		})
	}
}
