package console

import (
	"context"
	"encoding/json"
	"fmt"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/log"
	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/cdproto/target"
	"github.com/chromedp/chromedp"

	"github.com/quorate/quorate/test/flaky"
	"github.com/quorate/quorate/test/poll"
)

// patience is how long something may take that has to happen, also on a busy machine.
const patience = time.Minute

// find has functions by which a page is used: everything has a name, as for a screen reader. Of several things with a name the last is meant: it is the
// newest, or above the others.
const find = `(() => {
	const seen = el => el.checkVisibility?.({visibilityProperty: true}) ?? true, text = el => el.textContent.replace(/\s+/g, ' ').trim()
	const ready = () => !document.body.classList.contains('loading')
	const dialog = () => document.querySelector('dialog[open]') ?? document
	window.quorate = {
		press(name) {
			if (!ready()) return false
			const all = [...dialog().querySelectorAll('button, a, summary, label')].filter(el => seen(el) && !el.disabled && (text(el) === name || el.getAttribute('aria-label') === name))
			const from = location.hash
			all.at(-1)?.click()
			if (location.hash !== from) document.body.classList.add('loading') // the page hears of it only in a later task
			return all.length > 0
		},
		fill(name, value) {
			if (!ready()) return false
			const label = [...dialog().querySelectorAll('label')].filter(el => seen(el) && text(el).startsWith(name)).at(0), control = label?.control
			if (!control || control.disabled) return false
			if (control.type === 'checkbox') { if (control.checked !== (value === 'true')) control.click(); return true }
			const option = [...control.options ?? []].find(o => o.textContent === value)
			if (control.options && !option) return false
			control.focus()
			control.value = option ? option.value : value
			control.dispatchEvent(new Event('input', {bubbles: true}))
			control.dispatchEvent(new Event('change', {bubbles: true}))
			return true
		},
		value: name => [...dialog().querySelectorAll('label')].find(el => text(el).startsWith(name))?.control?.value ?? null,
		says: part => text(document.querySelector('dialog[open]') ?? document.body).includes(part),
		text: selector => [...document.querySelectorAll(selector)].filter(seen).map(text),
		// tour opens every page that is offered, one of each kind. It notes what is refused there, or is there though nobody may use it.
		async tour(not) {
			const trip = this.trip = {pages: 0, done: false, wrong: []}, {wrong} = trip
			const kind = at => at.replace(/\d+/g, 'N'), known = new Set(), left = [], pause = () => new Promise(done => setTimeout(done, 10))
			const ask = window.fetch
			let open = 0
			window.fetch = async (path, ...rest) => { // but for news, which never end
				if (path !== '/v1/events') open++
				try { return await ask(path, ...rest) } finally { if (path !== '/v1/events') open-- }
			}
			for (;;) {
				for (const a of document.querySelectorAll('a[href^="#/"]')) if (!known.has(kind(a.hash))) left.push(a.hash), known.add(kind(a.hash))
				const at = left.pop()
				if (!at) break
				location.hash = at
				do await pause(); while (!ready() || open) // first for the page, then for what it asks
				await pause()
				while (open) await pause()
				if (!document.querySelector('main h1') || /can’t be shown|do not allow this page/.test(text(document.body))) wrong.push(at + ': ' + text(document.querySelector('main')))
				wrong.push(...[...document.querySelectorAll('.refused')].filter(text).map(el => at + ': ' + text(el)))
				wrong.push(...[...document.querySelectorAll('a, button')].filter(el => seen(el) && not.includes(text(el))).map(el => at + ' has ' + text(el)))
				trip.pages++
			}
			window.fetch = ask
			trip.done = true
		},
	}
	return true
})()`

// browser is a window of Chromium.
type browser struct {
	t     *testing.T
	ctx   context.Context
	mu    sync.Mutex
	wrong []string // what the browser has complained about
}

// open starts a browser that nobody has used yet, or skips the test if there is none.
func open(t *testing.T) *browser {
	t.Helper()
	program := ""
	for _, name := range []string{"chromium", "chromium-browser", "google-chrome"} {
		if path, err := exec.LookPath(name); err == nil {
			program = path
			break
		}
	}
	if program == "" {
		t.Skip("there is no Chromium: apt-get install chromium")
	}
	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.ExecPath(program), chromedp.NoSandbox, chromedp.Env("TZ=UTC"), chromedp.Flag("ignore-certificate-errors", true), chromedp.WindowSize(1440, 900))
	ctx, cancel := chromedp.NewExecAllocator(t.Context(), options...)
	t.Cleanup(cancel)
	ctx, cancel = chromedp.NewContext(ctx, chromedp.WithErrorf(func(string, ...any) {})) // it complains about events that are newer than it
	t.Cleanup(cancel)
	return use(t, ctx)
}

// use returns the window of a context.
func use(t *testing.T, ctx context.Context) *browser {
	t.Helper()
	b := &browser{t: t, ctx: ctx}
	if err := chromedp.Do(ctx); err != nil { // without a limit: the browser ends with the context of its first command
		flaky.Fatalf(t, "start the browser: %v", err)
	}
	if err := chromedp.Listen(ctx, b.hear); err != nil {
		t.Fatal(err)
	}
	return b
}

// another opens a window of the same browser for somebody else, who has his own session.
func (b *browser) another(t *testing.T) *browser {
	t.Helper()
	session, err := chromedp.CallBrowser(b.ctx, target.CreateBrowserContext,
		target.CreateBrowserContextParams{DisposeOnDetach: new(true)})
	if err != nil {
		t.Fatal(err)
	}
	window, err := chromedp.CallBrowser(b.ctx, target.CreateTarget,
		target.CreateTargetParams{URL: "about:blank", BrowserContextID: session.BrowserContextID, NewWindow: new(true)})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := chromedp.NewContext(b.ctx, chromedp.WithTargetID(window.TargetID))
	t.Cleanup(cancel)
	return use(t, ctx)
}

// hear notes what the browser complains about.
func (b *browser) hear(event any) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch e := event.(type) {
	case *runtime.EventExceptionThrown:
		b.wrong = append(b.wrong, (&chromedp.ExceptionError{ExceptionDetails: e.ExceptionDetails}).Error())
	case *log.EventEntryAdded:
		if e.Entry.Level == log.EntryLevelError {
			b.wrong = append(b.wrong, e.Entry.Text+" "+e.Entry.URL)
		}
	}
}

func (b *browser) do(actions ...chromedp.Action[chromedp.Void]) {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.ctx, patience)
	defer cancel()
	if err := chromedp.Do(ctx, actions...); err != nil {
		b.t.Fatal(err)
	}
}

// clearCookies makes the browser forget its session.
func (b *browser) clearCookies() {
	b.t.Helper()
	b.do(chromedp.Func(func(ctx context.Context, t *chromedp.Target) error {
		_, err := cdp.Call(ctx, t, network.ClearBrowserCookies, cdp.Empty{})
		return err
	}))
}

// visit opens a page, as soon as somebody answers there. It does what people do with a page that stays empty: Chromium ends its connections when an
// address comes or goes on the machine, also in the middle of a page.
func (b *browser) visit(url string) {
	b.t.Helper()
	err := poll.Until(b.ctx, patience, func() error {
		ctx, cancel := context.WithTimeout(b.ctx, 10*time.Second)
		defer cancel()
		if url == "about:blank" {
			return chromedp.Do(ctx, chromedp.Navigate(url))
		}
		return chromedp.Do(ctx, chromedp.Navigate(url), chromedp.Poll[chromedp.Void](`document.querySelector("h1, h2, dialog[open]")?.textContent`, chromedp.WithPollingTimeout(8*time.Second)))
	})
	if err != nil {
		flaky.Fatalf(b.t, "opening %s: %v", url, err)
	}
}

// eval returns what an expression is, with the functions of find.
func (b *browser) eval(expression string, out any) error {
	ctx, cancel := context.WithTimeout(b.ctx, patience)
	defer cancel()
	text, err := chromedp.Run(ctx, chromedp.Evaluate[string]("window.quorate || "+find+"; JSON.stringify("+expression+")"))
	if err != nil {
		return err
	}
	return json.Unmarshal([]byte(text), out)
}

// until waits for an expression to be true.
func (b *browser) until(what, expression string) {
	b.t.Helper()
	var is bool
	var err error
	if poll.Every(context.Background(), 50*time.Millisecond, patience, poll.Condition(func() bool {
		err = b.eval(expression, &is) // This fails while the page is loading.
		return err == nil && is
	})) != nil {
		b.t.Fatalf("%s doesn't happen (%v). The page says: %s", what, err, b.text("main, dialog[open]"))
	}
}

// wait repeats something until it works.
func (b *browser) wait(what string, do func() error) {
	b.t.Helper()
	poll.NoError(b.t, patience, what, do)
}

func quoted(text string) string {
	b, _ := json.Marshal(text) // a text can always be written
	return string(b)
}

// press presses a button, link or choice by its name, as soon as that can be done.
func (b *browser) press(names ...string) {
	b.t.Helper()
	for _, name := range names {
		b.until("pressing "+name, "quorate.press("+quoted(name)+")")
	}
}

// confirm waits for the question about an action, and agrees.
func (b *browser) confirm(action string) {
	b.t.Helper()
	b.until("the page asks: "+action, "document.querySelector('dialog.confirm h2')?.textContent === "+quoted(action+"?"))
	b.press(action)
}

// agree presses a button that must ask first, and confirms.
func (b *browser) agree(action string) {
	b.t.Helper()
	b.press(action)
	b.confirm(action)
}

// fill types into fields, which have the names before the values.
func (b *browser) fill(fields ...string) {
	b.t.Helper()
	for i := 0; i < len(fields); i += 2 {
		b.until(fmt.Sprintf("filling %s with %s", fields[i], fields[i+1]), "quorate.fill("+quoted(fields[i])+", "+quoted(fields[i+1])+")")
	}
}

// says waits for texts.
func (b *browser) says(texts ...string) {
	b.t.Helper()
	for _, text := range texts {
		b.until("the page says "+text, "quorate.says("+quoted(text)+")")
	}
}

// reads checks how the page writes a sentence of the manager. The browser's zone is UTC.
func (b *browser) reads(sentence, want string) {
	b.t.Helper()
	b.until("it writes "+want, "(quorate.read ??= import('/health.js').then(m => { quorate.written = m.said("+quoted(sentence)+").flat(9).join('') }), quorate.written === "+quoted(want)+")")
}

// text returns what can be seen of some elements.
func (b *browser) text(selector string) string {
	var all []string
	if err := b.eval("quorate.text("+quoted(selector)+")", &all); err != nil {
		return err.Error()
	}
	return strings.Join(all, "\n")
}

// tour opens all pages that somebody is offered, where nothing may be refused, and nothing be there that he may not use.
func (b *browser) tour(not []string) {
	b.t.Helper()
	names, _ := json.Marshal(not) // texts can always be written
	b.until("the tour begins", "(quorate.tour("+string(names)+"), true)")
	var found struct {
		Pages int
		Done  bool
		Wrong []string
	}
	for !found.Done {
		b.until("there is one more page", fmt.Sprintf("quorate.trip.done || quorate.trip.pages > %d", found.Pages))
		if err := b.eval("quorate.trip", &found); err != nil {
			b.t.Fatal(err)
		}
	}
	for _, one := range found.Wrong {
		b.t.Error(one)
	}
}

// clean checks that the browser has complained about nothing since the last time, but for what has one of these words.
func (b *browser) clean(but ...string) {
	b.t.Helper()
	b.mu.Lock()
	defer b.mu.Unlock()
next:
	for _, one := range b.wrong {
		for _, word := range but {
			if strings.Contains(one, word) {
				continue next
			}
		}
		b.t.Errorf("the browser says: %s", one)
	}
	b.wrong = nil
}
