// One database: how to connect, how it does, where it is; and its settings.

import {databaseBy, findings, listen, machineBy, may} from '../data.js'
import {choice, copyable, field, h, named, renew, replace, select, table} from '../dom.js'
import {bytes, count, GB, millis} from '../format.js'
import {graph} from '../graph.js'
import {said, state, todo, trouble} from '../health.js'
import {snippets} from '../snippets.js'
import {history, intervals, longest, series} from '../stats.js'
import {backups} from './backups.js'
import {clients} from './clients.js'
import {move} from './move.js'
import {offer} from './password.js'
import {settings} from './settings.js'
import {regions} from './regions.js'
import {slow} from './slow.js'

const parts = {
	'': ['Overview', overview], settings: ['Settings', settings, 'update_bdb'], users: ['Users', clients], backups: ['Backups', backups], regions: ['Regions', regions],
	slow: ['Slow commands', slow, 'view_debugging_info'],
}

export default async function ([uid, part = '']) {
	const db = databaseBy(uid)
	if (!db) return {title: 'Not found',
		body: h('div.empty', h('h1', 'There is no such database.'), h('p', 'It may have been deleted. The log says by whom.'),
			h('a.button', {href: '#/log'}, 'Open the log'))}
	const mine = Object.entries(parts).filter(([, [, , right]]) => !right || may(right, db.uid)), [key, [label, show]] = mine.find(([key]) => key === part) ?? mine[0], now = h('span')
	const head = () => {
		const db = databaseBy(uid), is = db ? trouble(db) : {level: 'down', text: 'Deleted'}
		renew(now, is ? h('span.state.' + is.level, is.text) : h('span.quiet', 'Served'))
	}
	head()
	listen(now, head)
	return {title: `${db.name}, ${label}`, body: [
		h('div.head.title', h('h1', named(db.name)), now),
		tabs(mine.map(([to, [text]]) => [text, `#/database/${uid}${to && '/' + to}`, to === key]), 'Parts of ' + db.name),
		await show(db)]}
}

export const tabs = (items, label) => h('nav.tabs', {'aria-label': label},
	items.map(([text, href, here]) => h('a', {href, 'aria-current': here && 'page'}, text)))

function overview(db) {
	const needs = h('ul.needs'), where = h('div')
	const draw = () => {
		const now = databaseBy(db.uid)
		if (!now) return
		renew(needs, findings.filter(f => f.bdb_uid === db.uid).map(f => h('li', state(f), h('p', said(f.text, f.bdb_uid), todo(f)))))
		renew(where, places(now))
	}
	draw()
	listen(where, draw)
	return [
		h('div.beside', h('div', needs, why(db), load(db)), connect(db)),
		h('section', h('h2', 'Where it is'), h('p.quiet', db.durability), where),
		may('migrate_shard', db.uid) && move(db),
	]
}

// why says where a write's time goes: the first question when a program is slow.
function why(db) {
	const el = h('div.why')
	if (db.latency == null) return el
	history('bdbs', db.uid, '5min', ['avg_read_latency', 'avg_write_latency']).then(samples => {
		const last = samples?.at(-1)
		if (last?.avg_write_latency != null && last.avg_read_latency != null) {
			replace(el, h('p.lead', `On average a read takes ${millis(last.avg_read_latency)}, and a write ${millis(last.avg_write_latency)}.`))
		}
	}).catch(() => {})
	return el
}

/** figures are graphs over a time that can be chosen, and that go on by themselves. */
export function figures(title, load, kind = 'row') {
	const graphs = h('div.' + kind), times = h('div')
	let interval = '', at = 0
	const draw = async chosen => {
		interval = chosen
		at = Date.now()
		const all = await load(interval).catch(() => null)
		if (all && interval === chosen) replace(graphs, all)
	}
	listen(graphs, () => { // as often as there is a new sample, but for a pointer that reads one
		const [, step] = intervals.find(i => i[0] === interval) ?? []
		if (Date.now() - at > Math.min(step, 60) * 1000 && !graphs.matches(':hover, :focus-within')) draw(interval)
	})
	longest().catch(() => '15min').then(first => {
		replace(times, choice('Time shown', intervals.map(([name, , , text]) => [name, text]), first, draw))
		draw(first)
	})
	return h('section', h('div.head', h('h2', title), times), graphs)
}

// load has the figures of the database, or of one of its shards.
function load(db) {
	const place = h('div'), leading = db.parts.filter(s => s.role === 'master'), of = select([['', 'the whole database'], ...leading.map(s => [s.uid, `slots ${s.assigned_slots.replaceAll('-', '–')}, on ${machineBy(s.node_uid)?.name ?? 'machine ' + s.node_uid}`])])
	const draw = () => replace(place, figures('Figures', interval => of.value ? shardLines(of.value, interval) : lines(db, interval), 'graphs'))
	of.addEventListener('input', draw)
	draw()
	return [place, leading.length > 1 && field('Figures of', of)]
}

async function shardLines(uid, interval) {
	const s = await history('shards', uid, interval, ['total_req', 'avg_latency', 'used_memory', 'no_of_keys', 'shard_cpu_user', 'shard_cpu_system', 'connected_clients']), one = (field, scale) => series(s, {all: field}, scale)
	return [
		graph({title: 'Requests', unit: 'per second', series: one('total_req')}), graph({title: 'Latency', unit: 'ms, mean', digits: 2, series: one('avg_latency', 1e-3)}),
		graph({title: 'Data', unit: 'MB', digits: 1, series: one('used_memory', 2 ** -20)}), graph({title: 'Keys', unit: '', series: one('no_of_keys')}),
		graph({title: 'Processor', unit: '%', series: one(s => 100 * (s.shard_cpu_user + s.shard_cpu_system))}), graph({title: 'Connections', unit: 'open', series: one('connected_clients')}),
	]
}

async function lines(db, interval) {
	if (!databaseBy(db.uid)) return null // somebody has deleted it
	const s = await history('bdbs', db.uid, interval, ['read_req', 'write_req', 'other_req', 'avg_read_latency', 'avg_write_latency', 'used_memory', 'read_hits', 'read_misses', 'no_of_keys', 'conns'])
	const one = (field, scale) => series(s, {all: field}, scale)
	const unit = db.room >= GB || !db.room ? ['GB', GB] : ['MB', 2 ** 20]
	return [
		graph({title: 'Requests', unit: 'per second', series: series(s, {reads: 'read_req', writes: 'write_req', ...(s?.some(one => one.other_req >= 1) && {others: 'other_req'})})}),
		graph({title: 'Latency', unit: 'ms, mean', digits: 2, series: series(s, {reads: 'avg_read_latency', writes: 'avg_write_latency'}, 1e-3)}),
		graph({title: 'Data', unit: unit[0] + (db.room ? ` of ${(db.room / unit[1]).toFixed(1)}` : ''), digits: 1, most: db.room / unit[1], series: one('used_memory', 1 / unit[1])}),
		graph({title: 'Hits', unit: '% of reads', most: 100, series: one(s => 100 * s.read_hits / (s.read_hits + s.read_misses))}),
		graph({title: 'Keys', unit: '', series: one('no_of_keys')}),
		graph({title: 'Connections', unit: 'open', series: one('conns')}),
	]
}

function connect(db) {
	const [address = db.host] = db.addresses, line = h('div'), password = h('dd')
	let where = address, way = 'redis-cli', user = ''
	const show = () => {
		const text = snippets({...db, host: where, password: !db.open_to_all, user})[way]
		replace(line, h('pre', {tabindex: 0, 'aria-label': way}, text), copyable(text, 'Copy', true))
	}

	function secret() {
		const button = offer(db, result => { replace(password, result); show() })
		replace(password, !db.default_user ? 'Clients need a user of their own.'
			: db.open_to_all ? [h('span.state.warn', 'None'), ' Everybody who reaches the port can use it. ', button]
				: ['Set. Nobody can read it. ', button])
	}

	secret()
	show()
	return h('aside.connect.early', h('h2', 'Connect'),
		h('dl', h('dt', 'Address'), h('dd', copyable(`${address}:${db.port}`)),
			db.addresses.length > 1 && h('dd.help', 'Also at ', db.addresses.slice(1).join(', '), ': any of them serves all data.'),
			h('dt', 'Name'), h('dd', copyable(`${db.host}:${db.port}`), h('p.help', 'Where your DNS knows the cluster’s domain.')),
			h('dt', 'Password'), password,
			db.tls && [h('dt', 'TLS'), h('dd', 'Clients need ca.pem. ', h('a', {href: '#/cluster'}, 'Where it is'))]),
		choice('In your program', Object.keys(snippets(db)).map(name => [name, name]), way, name => { way = name; show() }), line)
}

// places has a row for each shard, with the marks of the first page. Shards take turns in leading, so that all machines work.
function places(db) {
	const words = {leads: 'leads', copy: 'copy', witness: 'witness', filling: 'gets its data', gone: 'out of reach'}, at = [...db.copies.keys()].sort((a, b) => a - b)
	const shards = Map.groupBy(db.parts, s => s.assigned_slots)
	return table(['Slots', ...at.map(uid => machineBy(uid)?.name ?? 'machine ' + uid), '#Keys', '#Data'], [...shards].map(([slots, copies]) => {
		const leader = copies.find(s => s.role === 'master')
		return [slots.replaceAll('-', '–'), ...at.map(uid => {
			const s = copies.find(s => +s.node_uid === uid)
			const kind = !s ? uid === db.witness_node && db.copies.get(uid) || '' : s.status !== 'active' ? 'gone' : s.detailed_status === 'loading' ? 'filling' : s.role === 'master' ? 'leads' : 'copy'
			return kind && h('span.still', {title: s ? `shard ${s.uid}` : 'It votes, and has the data on its disk'}, h('span.part.' + kind), ' ', words[kind])
		}), leader ? count(leader.keys) : '–', leader ? bytes(leader.used_memory) : '–']
	}), 'Nobody knows its shards now.')
}
