package sso

import (
	"fmt"
	"html"
	"net/http"
)

// What a browser shows for a moment after a login, or when that has failed. The first leads on by itself: a redirection would still be a part of the way
// from the provider, and browsers don't send the cookie of the session then.
//
// Package html/template would write them, too. It calls methods by names that the linker doesn't know, which then keeps all of them: 13 MB.
const (
	page = `<!DOCTYPE html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
%s<title>Quorate</title>
%s</html>
`
	goesOn = `<meta http-equiv="refresh" content="0; url=%s">
`
	loggedIn = "<p>You are logged in. <a href=\"%s\">Continue</a></p>\n"
	failed   = "<h1>Login failed</h1>\n<p>%s</p>\n<p><a href=\"%s\">Try again</a>, or <a href=\"/\">log in with a password</a></p>\n"
)

// Show answers a browser that comes from the provider: with the page to go on with, a path of this server, or, if it isn't "", what is wrong.
func Show(w http.ResponseWriter, status int, back, problem string) {
	head := w.Header()
	head.Set("Content-Type", "text/html; charset=utf-8")
	head.Set("Cache-Control", "no-store")
	head.Set("Content-Security-Policy", "default-src 'none'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'")
	head.Set("Referrer-Policy", "no-referrer") // the address has the provider's code
	w.WriteHeader(status)
	back = html.EscapeString(back)
	begin, body := fmt.Sprintf(goesOn, back), fmt.Sprintf(loggedIn, back)
	if problem != "" {
		begin, body = "", fmt.Sprintf(failed, html.EscapeString(problem), html.EscapeString(LoginPath))
	}
	_, _ = fmt.Fprintf(w, page, begin, body) // who has asked is gone
}
