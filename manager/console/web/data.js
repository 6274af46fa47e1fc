// The picture of the cluster that all pages show. It is asked for as a whole, and again when the manager says that something has changed: so each page
// is right whatever was open before, and nobody patches it together from events that could get lost.

import {get, getIfAny, Silent} from './api.js'

export let me = {name: '', rights: {}}
export let cluster = {name: 'Quorate'}
/** @type {Machine[]} */ export let machines = []
/** @type {Database[]} */ export let databases = []
export let findings = [], summary = '', actions = []
/** When the picture was made, and since when nobody answers any more. */
export let asOf = 0, silentSince = 0
/** A manager has replaced the one that this page is from: the next page is loaded anew. */
export let outdated = false

/** may says whether somebody has a right: for a database, or else for the cluster. To view, a role for some databases is enough. The manager checks again. */
export function may(right, database) {
	const has = me.rights[right]
	return has === true || Array.isArray(has) && (database === undefined ? right.startsWith('view_') || right === 'own_account' : has.includes(database))
}

const listeners = new Set()

/** listen calls update after each change of the picture, until el has left the page. */
export function listen(el, update) {
	const one = () => {
		if (el.isConnected) update()
		else if (one.seen || ++one.missed > 20) listeners.delete(one) // it may never have been shown
		one.seen ||= el.isConnected
	}
	one.missed = 0
	listeners.add(one)
}

// What the picture is made of.
const parts = {
	who: () => get('/v1/users/self'), about: () => get('/v1/cluster'), list: () => get('/v1/bdbs'), nodes: () => get('/v1/nodes/status'), shards: () => get('/v1/shards'),
	health: () => get('/v4/cluster/health'), actions: () => get('/v2/actions'), last: () => noFigures ? null : getIfAny('/v1/bdbs/stats?interval=1sec&metrics=total_req,avg_latency'),
}
const found = {}
/** figures are those that change all the time. */
export const figures = ['shards', 'last']
let under = null, next = null, again = new Set(), noFigures = false, version = ''

/** refresh asks for everything, or for some parts. What it returns is done when the picture is newer than the call: one that is just being made may be older. */
export function refresh(names = Object.keys(parts)) {
	if (!under) return under = load(names).finally(() => { under = null })
	for (const name of names) again.add(name)
	return next ??= under.catch(() => {}).then(() => {
		const more = [...again]
		again.clear()
		next = null
		return refresh(more)
	})
}

async function load(names) {
	try {
		await Promise.all(names.map(async name => { found[name] = await parts[name]() }))
	} catch (error) {
		if (error instanceof Silent) silentSince ||= Date.now()
		tell()
		throw error
	}
	const {who, about, list, nodes, shards, health, last} = found
	noFigures = names.includes('last') && last === null && list.length > 0 // an older manager has none, and isn't asked again
	version ||= who.console_version
	outdated = version !== who.console_version
	me = who
	cluster = about
	actions = found.actions
	;({findings, summary} = health)
	machines = machinesOf(nodes, health.nodes)
	databases = list.map(db => databaseOf(db, shards, last && mean(last.find(one => +one.uid === db.uid)?.intervals ?? [])))
	asOf = Date.now()
	silentSince = 0
	tell()
}

const tell = () => { for (const one of [...listeners]) one() }

/** @typedef {{uid: number, name: string, addr: string, up: boolean, total: number, free: number, stops: number[], pauses: number[]}} Machine */
function machinesOf(nodes, health) {
	const names = Object.values(nodes).map(n => n.hostname), ports = Object.values(nodes).some(n => n.port_offset)
	return Object.entries(nodes).map(([uid, n]) => {
		const host = n.addr.includes(':') ? `[${n.addr}]` : n.addr
		const {stops_databases: stops = [], interrupts_databases: pauses = [], status} = health.find(h => h.uid === +uid) ?? {}
		return {
			uid: +uid, name: n.hostname && names.filter(name => name === n.hostname).length === 1 ? n.hostname : 'machine ' + uid, host: n.hostname,
			addr: n.addr + (ports ? ':' + (9443 + n.port_offset) : ''), page: `https://${host}:${8443 + n.port_offset}/`, api: `${host}:${9443 + n.port_offset}`,
			ip: n.addr, offset: n.port_offset, zone: n.rack_id, up: n.node_status === 'active', away: n.last_seen_seconds * 1000, serving: status !== 'error',
			cores: n.cores, memory: n.total_memory, total: n.total_provisional_ram, free: n.free_provisional_ram, version: n.software_version,
			maintenance: n.maintenance, leaving: n.leaving, syncing: n.syncing, problems: n.problems, manages: n.role === 'master', stops, pauses,
		}
	}).sort((a, b) => a.uid - b.uid)
}

// mean is how the last ten seconds were: the newest one alone jumps. A latency is that of its requests.
function mean(samples) {
	const requests = samples.reduce((sum, s) => sum + (s.total_req ?? 0), 0), spent = samples.reduce((sum, s) => sum + (s.avg_latency ?? 0) * (s.total_req ?? 0), 0)
	return {total_req: requests / (samples.length || 1), avg_latency: requests ? spent / requests : null}
}

const rank = ['copy', 'leads', 'filling', 'gone']

/** @typedef {{uid: number, name: string, copies: Map<number, string>, room: number, used: ?number, requests: ?number, latency: ?number}} Database */
function databaseOf(db, shards, last) {
	const own = shards.filter(s => s.bdb_uid === db.uid), copies = new Map()
	for (const s of own) {
		const kind = s.status !== 'active' ? 'gone' : s.detailed_status === 'loading' ? 'filling' : s.role === 'master' ? 'leads' : 'copy'
		const uid = +s.node_uid, was = copies.get(uid)
		copies.set(uid, was && rank.indexOf(was) > rank.indexOf(kind) ? was : kind)
	}
	if (db.witness_node && !copies.has(db.witness_node)) copies.set(db.witness_node, machineBy(db.witness_node)?.serving ? 'witness' : 'gone')
	const leading = own.filter(s => s.role === 'master' && s.status === 'active'), [endpoint] = db.endpoints
	const sum = name => leading.length ? leading.reduce((all, s) => all + s[name], 0) : null
	return {
		...db, copies, room: db.memory_size_per_copy, used: sum('used_memory'), keys: sum('keys'), parts: own, port: endpoint.port, host: endpoint.dns_name,
		live: liveEndpoints(db), tls: db.tls_mode === 'enabled', mutual: db.authentication_ssl_client_certs.length > 0,
		requests: last ? last.total_req ?? 0 : null, latency: last?.avg_latency ?? null,
	}
}

/** liveEndpoints returns those on machines that are up, with the witness last. @returns {{host: string, port: number, text: string}[]} */
export function liveEndpoints(db) {
	const serving = machines.filter(m => m.serving).sort((a, b) => (a.uid === db.witness_node) - (b.uid === db.witness_node))
	return serving.flatMap(({ip, offset}) => db.endpoints.filter(e => e.port_offset === offset && e.addr.includes(ip))
		.map(({port}) => ({host: ip, port, text: `${ip.includes(':') ? `[${ip}]` : ip}:${port}`})))
}

export const databaseBy = uid => databases.find(db => db.uid === +uid)
export const machineBy = uid => machines.find(m => m.uid === +uid)
export const machineName = uid => machineBy(uid)?.name ?? 'machine ' + uid
