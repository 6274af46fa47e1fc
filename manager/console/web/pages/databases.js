// The first page: is everything well, what would fail next, what is busy. Machines are columns, so that one sees what hangs on each.

import {databaseBy, databases, findings, listen, machines, may, silentSince, summary} from '../data.js'
import {h, named, renew, replace} from '../dom.js'
import {bytes, count, list, millis, percent, plural} from '../format.js'
import {graph, spark} from '../graph.js'
import {failedMachines, roles, said, state, todo, trouble} from '../health.js'
import {recent, series} from '../stats.js'

const rank = {down: 0, warn: 1, busy: 2}
const link = db => h('a', {href: '#/database/' + db.uid}, named(db.name))

export default function () {
	if (!databases.length) return {title: 'Databases', body: none()}
	const answer = h('div.say', {'aria-live': 'polite'}), needs = h('ul.needs', {'aria-label': 'Problems'})
	const asked = {machine: null}
	const draw = () => {
		say(answer, asked.machine)
		renew(needs, attention())
	}
	draw()
	listen(answer, draw)
	return {title: 'Databases', body: [h('div.first-look', h('div', answer, needs), load()), map(asked, draw)]}
}

// say answers whether all is well or, for a machine, what its loss would mean.
function say(el, machine) {
	if (silentSince) return void renew(el, h('h1', `${location.host} is not responding: the cluster’s status is unknown.`), h('p', 'Everything below is out of date.'))
	if (!machine) {
		const [first] = findings, alone = first && first.level !== 'info'
		renew(el, h('h1', said(summary)), h('p', alone ? [others(), advice(first)] : single()))
		return
	}
	const {name, stops, pauses} = machines.find(m => m.uid === machine) ?? {name: 'it', stops: [], pauses: []}, stop = stops.map(databaseBy).filter(Boolean)
	renew(el,
		h('h1', stop.length ? `Without ${name}, ${plural(stop.length, 'database')} would be unavailable.` : `Without ${name}, all databases would stay available.`),
		h('p',
			stop.length > 0 && [stop.slice(0, 4).map((db, i) => [i > 0 && ', ', link(db)]), stop.length > 4 && ` and ${stop.length - 4} more`, '. '],
			pauses.length > 0 && `${plural(pauses.length, 'database')} would pause briefly during a failover.`))
}

// advice covers all unavailable databases, as the headline does.
function advice(first) {
	const down = findings.filter(f => f.type === 'not_served'), failed = failedMachines(down.map(f => databaseBy(f.bdb_uid)))
	return down.includes(first) && failed.length && down.some(f => f.action !== first.action) ? ` Restart ${list(failed, 5)}.` : todo(first)
}

const others = () => {
	const served = databases.filter(db => db.available).length
	return served === databases.length ? (served > 1 && `All ${served} databases are available.`) : served > 0 && (served === 1 ? 'One other database is available.' : `The other ${served} are available.`)
}

function single() {
	const risky = new Set(machines.flatMap(m => m.stops))
	const names = databases.filter(db => risky.has(db.uid))
	if (!names.length) return machines.length > 1 && 'All databases tolerate the failure of any one machine.'
	return ['Not tolerant of a machine failure: ', names.length > 3 ? plural(names.length, 'database') : names.map((db, i) => [i > 0 && (i === names.length - 1 ? ' and ' : ', '), link(db)]),
		'.']
}

// attention lists what the headline does not say already. Many unavailable databases share one line.
function attention() {
	const down = findings.filter(f => f.type === 'not_served'), merged = down.length > 3
	return [merged && h('li', state(down[0]), h('p', down.map(f => databaseBy(f.bdb_uid)).filter(Boolean).map((db, i) => [i > 0 && ', ', link(db)]))),
		findings.map(f => !summary.startsWith(f.text) && !(merged && down.includes(f)) && h('li', state(f), h('p', said(f.text, f.bdb_uid), todo(f))))]
}

// load is the last day, for the whole cluster. A sample can be 15 minutes old, so the captions add
// up the current values of the databases.
function load() {
	const el = h('div.graphs')
	let loaded = 0, found
	const draw = async () => {
		if (Date.now() - loaded >= 60000) {
			loaded = Date.now()
			found = await recent('cluster', ['total_req', 'avg_latency']).then(answer => answer.found, () => found)
		}
		if (el.firstChild && document.hidden || el.matches(':hover, :focus-within')) return
		const serving = databases.filter(db => db.available)
		const requests = silentSince ? null : serving.reduce((sum, db) => sum + db.requests, 0), spent = serving.reduce((sum, db) => sum + db.requests * db.latency, 0)
		replace(el, graph({title: 'Ops/sec', unit: '', height: 104, current: requests, series: series(found, {all: 'total_req'})}),
			graph({title: 'Mean latency', unit: 'ms', digits: 2, height: 104, current: requests ? spent / requests / 1000 : null, series: series(found, {all: 'avg_latency'}, 1e-3)}))
	}
	draw().catch(() => {})
	listen(el, () => draw().catch(() => {}))
	return el
}

function map(asked, answer) {
	const order = [...databases].sort((a, b) => (rank[trouble(a)?.level] ?? 3) - (rank[trouble(b)?.level] ?? 3) || b.requests - a.requests).map(db => db.uid)
	const body = h('tbody'), title = h('h2'), head = h('tr'), trends = new Map()
	const filter = h('input', {type: 'search', placeholder: 'Filter by name', 'aria-label': 'Filter databases by name', oninput: draw})
	let columns = '', lasts = 'Last day'

	function ask(uid) {
		asked.machine = asked.machine === uid ? null : uid
		answer()
		draw()
	}

	// Figures change where they stand; rows keep their order until the page is opened again.
	function draw() {
		for (const db of databases) if (!order.includes(db.uid)) order.push(db.uid)
		const rows = order.map(databaseBy).filter(Boolean), word = filter.value.trim().toLowerCase()
		const found = rows.filter(db => db.name.toLowerCase().includes(word) || String(db.port).startsWith(word))
		renew(title, `${plural(databases.length, 'database')} on ${plural(machines.length, 'machine')}`)
		heads()
		renew(body, found.map(db => row(db, asked.machine, trends.get(db.uid))), !found.length && h('tr', h('td.quiet', {colspan: 99}, 'No database matches.')))
	}

	// heads has buttons, which stay as long as machines are the same.
	function heads() {
		const now = machines.map(m => [m.uid, m.name, m.up, m.stops.length].join()).join(' ')
		if (now !== columns) {
			const focused = document.activeElement?.dataset.machine
			replace(head, h('th.name', {scope: 'col'}, 'Name'), h('th.endpoint', {scope: 'col'}, 'Endpoint'), h('th.word', {scope: 'col'}, 'Status'), machines.map(m => h('th.at', {scope: 'col'}, ask1(m))),
				h('th.data', {scope: 'col'}, 'Memory usage'), h('th.number.room', {scope: 'col'}, 'Data limit'), h('th.number.requests', {scope: 'col'}, 'Ops/sec'),
				h('th.number.latency', {scope: 'col'}, 'Latency'), h('th.trend', {scope: 'col'}, lasts))
			if (focused) head.querySelector(`[data-machine="${focused}"]`)?.focus()
			columns = now
		}
		for (const button of head.querySelectorAll('[data-machine]')) button.setAttribute('aria-pressed', +button.dataset.machine === asked.machine)
	}

	function ask1(m) {
		const weak = m.stops.some(uid => databaseBy(uid)?.replication) // a single copy by choice is no warning
		return h('button.ask', {type: 'button', 'data-machine': m.uid, 'aria-pressed': 'false', disabled: !m.up && !m.serving, onclick: () => ask(m.uid)}, h('span', m.name), ' ',
			m.up ? h('b', {class: !weak && 'fine'}, m.stops.length, h('span.hidden', m.stops.length === 1 ? ' database depends on it' : ' databases depend on it')) : h('b', 'down'))
	}

	listen(body, draw)
	draw()
	recent('bdbs', ['total_req']).then(({found, time}) => {
		lasts = time
		columns = ''
		for (const [uid, samples] of found ?? []) trends.set(+uid, samples.map(s => ({time: s.time, value: s.total_req ?? null})))
		draw()
	}).catch(() => {})
	return h('section', {onkeydown: e => e.key === 'Escape' && asked.machine && ask(asked.machine)},
		h('div.head', title, h('p.hint', 'Below each machine is the number of databases that depend on it. Select it for details.'),
			h('div.tools', filter, may('create_bdb') && h('a.button.first', {href: '#/create'}, 'Create database'))),
		h('table.map' + (machines.length > 10 ? '.many-machines' : ''), h('thead', head), body),
		h('p.legend', Object.entries(roles).map(([kind, text]) => h('span', h('span.part.' + kind), ' ', text))))
}

function row(db, asked, trend) {
	const {stops = [], pauses = []} = machines.find(m => m.uid === asked) ?? {}, uids = machines.map(m => m.uid), at = [...db.copies.keys()].map(uid => uids.indexOf(uid))
	const first = Math.min(...at), last = Math.max(...at), lost = stops.includes(db.uid)
	const says1 = lost ? {level: 'down', text: 'Would stop'} : pauses.includes(db.uid) ? {level: 'busy', text: 'Would pause'} : trouble(db)
	return h('tr', {id: 'db' + db.uid, class: lost && 'lost'}, h('th.name', {scope: 'row'}, link(db)),
		h('td.endpoint.mono', db.live[0]?.text ?? h('span.quiet', 'port ' + db.port)),
		h('td.word', says1 ? h('span.state.' + says1.level, says1.text) : h('span.quiet', silentSince ? 'Unknown' : 'Available')),
		machines.map(({uid, name}, i) => {
			const kind = db.copies.get(uid)
			return h('td', {class: ['at', first < last && i >= first && i <= last && 'run', i === first && 'from', i === last && 'to', uid === asked && 'asked',
				!kind && 'none'].filter(Boolean).join(' ')},
			kind && h('span.part.' + kind, {role: 'img', 'aria-label': `${name} ${roles[kind]}`, title: `${name}: ${roles[kind]}`}))
		}),
		h('td.data', db.used == null ? h('span.quiet', 'unknown') : db.room ? full(db.used / db.room, findings.some(f => f.type === 'full' && f.bdb_uid === db.uid)) : bytes(db.used)),
		h('td.number.room', db.room ? bytes(db.room) : 'no limit'), h('td.number.requests', db.requests == null || !db.available ? '–' : count(db.requests)),
		h('td.number.latency', db.latency ? millis(db.latency) : '–'), h('td.trend', trend && spark(trend)))
}

/** full is a part of a whole, as a number and a bar. */
export const full = (part, warn = part > .9) => h('span.full' + (warn ? '.warn' : ''), h('b', percent(part)), h('i', {style: {'--part': Math.min(part, 1) * 100 + '%'}}))

// none is there until somebody has made one, here or elsewhere.
function none() {
	const el = h('div.empty', h('h1', 'No database yet.'), h('p', 'Each database has its own endpoint, memory limit and password.'),
		may('create_bdb') && h('a.button.first', {href: '#/create'}, 'Create database'))
	listen(el, () => {
		if (!databases.length) return
		if (location.hash === '#/databases') dispatchEvent(new HashChangeEvent('hashchange'))
		else location.hash = '#/databases'
	})
	return el
}
