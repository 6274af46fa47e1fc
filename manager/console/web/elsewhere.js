// When the machine of this page doesn't answer any more: how old the picture is, which other one does, and how somebody goes on there with what he has typed.

import {asOf, listen, machines, silentSince} from './data.js'
import {announce, h, named, renew} from './dom.js'
import {span} from './format.js'

const place = document.getElementById('stale'), typed = new Set()
/** @type {?import('./data.js').Machine} */ let first = null // who has answered before all others
let asked = 0

addEventListener('input', e => typed.add(e.target), {capture: true, passive: true})

// find asks all others at the same time. A browser that doesn't know their certificates gets no answer from any: then nobody is the first.
async function find(others) {
	asked = Date.now()
	first = await Promise.any(others.map(async m => {
		await fetch(m.page + 'v1/bootstrap', {mode: 'no-cors', credentials: 'omit', cache: 'no-store', signal: AbortSignal.timeout(5000)})
		return m
	})).catch(() => null)
	draw()
}

// goes says whether a field's text may go along, in an address: no secrets, no searches, and nothing by which somebody confirms that he means it.
const goes = el => el.isConnected && el.labels?.length > 0 && /^(text|number|email|select-one)$/.test(el.type) && !el.closest('.remove, .data-page, dialog') && !el.value.includes('://') // where there may be a password
const page = (m, fields) => m.page + location.hash + (fields.length ? '?' + new URLSearchParams(fields.map(el => [el.labels[0].textContent, el.value])) : '')

function draw() {
	const others = machines.filter(m => m.up && !m.page.startsWith(location.origin + '/')), silent = silentSince > 0 && asOf > 0 && Date.now() - silentSince > 1500 // a line may only have blinked
	if (silent && place.hidden) announce(`Not up to date: ${location.host} is not responding.`)
	place.hidden = !silent
	if (!silent) return void (first = null)
	if (others.length && Date.now() - asked > 20000) find(others)
	const fields = [...typed].filter(goes), rest = others.filter(m => m.uid !== first?.uid)
	renew(place, h('p', h('span.state.warn', 'Not up to date'), ` ${location.host} is not responding. This information is ${span(Date.now() - asOf)} old. `,
		rest.length > 0 && [first ? 'Or continue on ' : 'Continue on ', rest.slice(0, 4).map((m, i) => [i > 0 && ', ', h('a', {href: page(m, fields)}, named(m.name))]), '. '],
		fields.length > 0 && 'Your input is carried over, except for passwords and keys.'),
	first && h('a.button.first', {href: page(first, fields)}, 'Continue on ', named(first.name)))
}

listen(place, draw)
setInterval(draw, 1000)
draw()

/** arrive takes what somebody has typed at another machine out of the address. It waits until he has logged in. */
export function arrive() {
	const [page, fields] = location.hash.split('?')
	sessionStorage.setItem('typed', fields)
	history.replaceState(null, '', page)
}

/** unpack fills it in, as soon as the page has these fields, and says which ones: an address can be from anybody. */
export function unpack(main) {
	const left = new URLSearchParams(sessionStorage.getItem('typed')), done = []
	sessionStorage.removeItem('typed')
	const fill = () => {
		for (const [name, value] of [...left]) {
			const control = [...main.querySelectorAll('label')].find(label => label.textContent === name)?.control
			if (!control || !goes(control)) continue
			left.delete(name)
			control.value = value
			control.dispatchEvent(new Event('input', {bubbles: true}))
			done.push(name)
		}
		if (!done.length) return
		const says = `Carried over from the other machine, and not saved yet: ${done.join(', ')}.`
		if (!note.isConnected) main.prepend(note)
		note.textContent = says
		if (!left.size) watch.disconnect()
	}
	const note = h('p.brought', {role: 'status'}), watch = new MutationObserver(fill)
	watch.observe(main, {childList: true, subtree: true})
	addEventListener('hashchange', () => watch.disconnect(), {once: true})
	fill()
}
