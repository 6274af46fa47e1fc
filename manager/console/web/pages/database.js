// One database: its tabs, and the overview with its endpoint, metrics and shards.

import {databaseBy, findings, listen, machineName, may, silentSince} from '../data.js'
import {choice, copyable, h, named, renew, replace, table, tabs} from '../dom.js'
import {bytes, count} from '../format.js'
import {roles, said, state, todo, trouble} from '../health.js'
import {snippets} from '../snippets.js'
import {backups} from './backups.js'
import {clients} from './clients.js'
import {mainCharts, metrics} from './metrics.js'
import {move} from './move.js'
import {offer} from './password.js'
import {settings} from './settings.js'
import {regions} from './regions.js'
import {slow} from './slow.js'

const parts = {
	'': ['Overview', overview], metrics: ['Metrics', metrics], data: ['Data', async (db, tool) => (await import('./data/page.js')).data(db, tool)],
	settings: ['Configuration', settings], users: ['Users', clients], backups: ['Backups', backups], regions: ['Regions', regions],
	slow: ['Slow log', slow, 'view_debugging_info'],
}

export default async function ([uid, part = '', detail]) {
	const db = databaseBy(uid)
	if (!db) return {title: 'Not found',
		body: h('div.empty', h('h1', 'This database does not exist.'), h('p', 'If it was deleted, the log shows who deleted it.'),
			h('a.button', {href: '#/log'}, 'Open the log'))}
	const mine = Object.entries(parts).filter(([, [, , right]]) => !right || may(right, db.uid)), [key, [label, show]] = mine.find(([key]) => key === part) ?? mine[0], now = h('span')
	const head = () => {
		const db = databaseBy(uid), is = silentSince ? {level: 'warn', text: 'Status unknown'} : db ? trouble(db) : {level: 'down', text: 'Deleted'}
		renew(now, is ? h('span.state.' + is.level, is.text) : h('span.quiet', 'Available'))
	}
	head()
	listen(now, head)
	return {title: `${db.name}, ${label}`, body: [
		h('div.head.title', h('h1', named(db.name)), now,
			key === '' && h('button.edit', {type: 'button', disabled: !may('update_bdb', db.uid), onclick: () => { location.hash = `#/database/${uid}/settings` }}, 'Edit')),
		tabs(mine.map(([to, [text]]) => [text, `#/database/${uid}${to && '/' + to}`, to === key]), 'Pages of ' + db.name),
		await show(db, detail)]}
}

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
		h('div.beside', h('div', needs, mainCharts(db)), connect(db)),
		h('section', h('h2', 'Shards and replicas'), h('p.quiet', db.durability), where),
		may('migrate_shard', db.uid) && move(db),
	]
}

// connect offers only the endpoints of machines that are up, and follows them as they change.
function connect(db) {
	const line = h('div'), password = h('dd'), endpoint = h('dd')
	let way = 'redis-cli', live = null
	const show = () => {
		const [first, ...others] = live, text = first && snippets(db, first)[way]
		replace(endpoint, first ? copyable(first.text) : h('span.state.down', 'No endpoint is available'),
			others.length > 0 && h('p.help', 'Also at ', others.map(e => e.text).join(', '), '.'))
		replace(line, text && [h('pre', {tabindex: 0, 'aria-label': way}, text), copyable(text, 'Copy', true)])
	}
	const follow = () => {
		const now = databaseBy(db.uid)?.live ?? []
		if (JSON.stringify(now) === JSON.stringify(live)) return
		live = now
		show()
	}
	const button = offer(db, result => { replace(password, result); show() })
	replace(password, !db.default_user ? 'The default user is disabled, so clients need a user name.'
		: !db.open_to_all ? ['Set. It cannot be displayed. ', button]
			: db.mutual ? ['None. Clients authenticate with a certificate. ', button] : [h('span.state.warn', 'None'), ' Anyone who reaches the port can use the database. ', button])
	follow()
	listen(line, follow)
	return h('aside.connect.early', h('h2', 'Connect'),
		h('dl', h('dt', 'Endpoint'), endpoint,
			h('dt', 'DNS name'), h('dd', copyable(`${db.host}:${db.port}`), h('p.help', 'Works if your DNS server forwards the cluster’s domain.')),
			h('dt', 'Password'), password,
			db.tls && [h('dt', 'TLS'), h('dd', 'Clients need ', db.tls_certificate ? 'the CA of your server certificate' : h('a', {href: '#/cluster/settings'}, 'ca.pem'),
				db.mutual && ', and a client certificate with its private key', '.')]),
		choice('Connection code', Object.keys(snippets(db, db)).map(name => [name, name]), way, name => { way = name; show() }), line)
}

// places has a row for each shard, and a column for each machine.
function places(db) {
	const at = [...db.copies.keys()].sort((a, b) => a - b), shards = Map.groupBy(db.parts, s => s.assigned_slots)
	return table(['Slots', ...at.map(machineName), '#Keys', '#Used memory'], [...shards].map(([slots, copies]) => {
		const leader = copies.find(s => s.role === 'master' && s.status === 'active')
		return [slots.replaceAll('-', '–'), ...at.map(uid => {
			const s = copies.find(s => +s.node_uid === uid)
			const kind = !s ? uid === db.witness_node && db.copies.get(uid) || '' : s.status !== 'active' ? 'gone' : s.detailed_status === 'loading' ? 'filling' : s.role === 'master' ? 'leads' : 'copy'
			return kind && h('span.still', {title: s ? `Shard ID ${s.uid}` : 'A witness votes, and keeps the data on disk'}, h('span.part.' + kind), ' ', roles[kind])
		}), leader ? count(leader.keys) : '–', leader ? bytes(leader.used_memory) : '–']
	}), 'The shards are unknown at present.')
}
