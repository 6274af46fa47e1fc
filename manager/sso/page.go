package sso

import (
	"fmt"
	"html"
	"net/http"
)

// With single sign-on, the identity provider sends the user's browser back to the manager after a
// login. This file renders the page that the browser then gets.

// Templates of the page that follows a login. After a successful login, the page continues with a
// meta refresh. An HTTP redirect would still belong to the cross-site navigation from the provider,
// so the browser would not send the session cookie.
//
// We avoid html/template because it calls methods by reflection, which makes the linker keep all
// methods and adds 13 MB to the binary.
const (
	page = `<!DOCTYPE html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
%s<title>Quorate</title>
%s</html>
`
	metaRefresh = `<meta http-equiv="refresh" content="0; url=%s">
`
	loggedIn = "<p>You are logged in. <a href=\"%s\">Continue</a></p>\n"
	failed   = "<h1>Login failed</h1>\n<p>%s</p>\n<p><a href=\"%s\">Try again</a>, or <a href=\"/\">log in with a password</a></p>\n"
)

// Show writes the response to the provider's callback: a page that continues to the local path
// back, or an error page if problem is not empty.
func Show(w http.ResponseWriter, status int, back, problem string) {
	head := w.Header()
	head.Set("Content-Type", "text/html; charset=utf-8")
	head.Set("Cache-Control", "no-store")
	head.Set("Content-Security-Policy", "default-src 'none'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'")
	head.Set("Referrer-Policy", "no-referrer") // the URL contains the authorization code
	w.WriteHeader(status)
	back = html.EscapeString(back)
	begin, body := fmt.Sprintf(metaRefresh, back), fmt.Sprintf(loggedIn, back)
	if problem != "" {
		begin, body = "", fmt.Sprintf(failed, html.EscapeString(problem), html.EscapeString(LoginPath))
	}
	_, _ = fmt.Fprintf(w, page, begin, body) // fails only if the client has disconnected
}
