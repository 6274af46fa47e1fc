// The charts of databases, shards, machines and the cluster, and the table of the busiest shards.

import {getIfAny} from '../api.js'
import {databaseBy, databases, listen, machineName} from '../data.js'
import {choice, field, h, named, renew, replace, select, table} from '../dom.js'
import {bytes, count, GB, MB, millis} from '../format.js'
import {graph} from '../graph.js'
import {history, intervals, longest, series} from '../stats.js'

/** @typedef {import('../data.js').Database} Database */

/**
 * charts is a section of charts with a time range, which refreshes itself. Its method redraw loads them again.
 * @param {string} title @param {(interval: string) => Promise<?Node[]>} load @param {string} [layout] a CSS class
 */
function charts(title, load, layout = 'row') {
	const graphs = h('div.' + layout), times = h('div')
	let interval = '', at = 0, turn = 0
	const draw = async (chosen = interval) => {
		const mine = ++turn
		interval = chosen
		at = Date.now()
		const all = await load(interval).catch(() => null)
		if (all && mine === turn) replace(graphs, all)
	}
	// Charts stand still while the user points at one.
	listen(graphs, () => {
		const [, step] = intervals.find(i => i[0] === interval) ?? []
		if (Date.now() - at > Math.min(step, 60) * 1000 && !graphs.querySelector('svg:hover, svg:focus')) draw()
	})
	longest().catch(() => '15min').then(first => {
		replace(times, choice('Time range', intervals.map(([name, , , text]) => [name, text]), first, draw))
		draw(first)
	})
	return Object.assign(h('section', h('div.head', h('h2', title), times), graphs), {redraw: () => interval && draw()})
}

const ms = {unit: 'ms', digits: 2, scale: 1e-3}, rate = {unit: 'per second', digits: 1}

// definitions describes the charts of a database by their titles.
function definitions({room}) {
	const [unit, size] = room >= GB ? ['GB', GB] : ['MB', MB], digits = size === GB ? 2 : 1
	return {
		'Ops/sec': {lines: {reads: 'read_req', writes: 'write_req', other: 'other_req'}},
		'Latency percentiles': {...ms, lines: {p50: 'p50_latency', p99: 'p99_latency'}},
		'Data (used memory)': {unit: unit + (room ? ` of ${(room / size).toFixed(digits)}` : ''), digits, most: room / size, scale: 1 / size, lines: {all: 'used_memory_per_copy'}},
		Connections: {lines: {all: 'conns'}},
		'Total keys': {lines: {all: 'no_of_keys'}},
		'Hit ratio': {unit: '%', most: 100, lines: {all: s => 100 * s.read_hits / (s.read_hits + s.read_misses)}},
		...room && {'Memory usage': {unit: '% of the limit', most: 100, scale: 100 / room, lines: {all: 'used_memory_per_copy'}}},
		'Mean latency': {...ms, lines: {reads: 'avg_read_latency', writes: 'avg_write_latency'}},
		Evictions: {...rate, lines: {all: 'evicted_objects'}},
		Expirations: {...rate, lines: {all: 'expired_objects'}},
		'Network traffic': {unit: 'KB per second', scale: 1 / 1024, lines: {in: 'ingress_bytes', out: 'egress_bytes'}},
		'CPU usage': {unit: '% of one core', scale: 100, lines: {all: s => s.shard_cpu_user + s.shard_cpu_system}},
	}
}

const chart = (samples, title, {lines, scale, ...rest}, height) => graph({title, unit: '', height, ...rest, series: series(samples, lines, scale)})

// loadCharts returns a function that draws a database's chart by its title, and all titles.
async function loadCharts(uid, interval) {
	const all = definitions(databaseBy(uid)), fields = Object.values(all).flatMap(one => Object.values(one.lines)).filter(f => typeof f === 'string')
	const samples = await history('bdbs', uid, interval, [...fields, 'read_hits', 'read_misses', 'shard_cpu_user', 'shard_cpu_system'])
	return [(title, height) => all[title] && chart(samples, title, all[title], height), Object.keys(all)]
}

/** mainCharts returns the charts of the Overview tab. @param {Database} db */
export const mainCharts = db => charts('Metrics', async interval => {
	const [draw, titles] = await loadCharts(db.uid, interval)
	return titles.slice(0, 6).map(title => draw(title))
}, 'graphs')

/** metrics returns the Metrics tab. @param {Database} db @param {string} [view] */
export function metrics(db, view) {
	const shards = view === 'shards'
	return h('div.metrics', choice('Show', [['', 'Database'], ['/shards', 'Shards']], shards ? '/shards' : '', to => { location.hash = `#/database/${db.uid}/metrics${to}` }),
		shards ? shardCharts(db) : databaseCharts(db))
}

const databaseCharts = db => topSpots('Database metrics', Object.keys(definitions(db)), interval => loadCharts(db.uid, interval))

/**
 * topSpots is a section of charts, of which the user chooses two to be large.
 * @param {string} heading @param {string[]} titles @param {(interval: string) => Promise<[Function, string[]]>} load as loadCharts
 */
function topSpots(heading, titles, load) {
	const spots = [0, 1].map(i => select(titles.map(t => [t, t]), titles[i]))
	const section = charts(heading, async interval => {
		const [draw, all] = await load(interval), top = spots.map(spot => spot.value)
		return [h('div.two.spots', top.map(title => draw(title, 220))), h('div.row', all.filter(title => !top.includes(title)).map(title => draw(title)))]
	}, 'all-charts')
	section.firstChild.after(h('div.filter', {oninput: section.redraw}, h('label', 'Left top spot', spots[0]), h('label', 'Right top spot', spots[1])))
	return section
}

const machineDefinitions = {
	'Ops/sec': {lines: {all: 'total_req'}},
	'CPU usage': {unit: '%', most: 100, scale: 100, lines: {all: s => s.cpu_user + s.cpu_system}},
	'Free RAM': {unit: 'GB of the host’s memory', digits: 1, scale: 1 / GB, lines: {all: 'free_memory'}},
	'Network traffic': {unit: 'KB per second', scale: 1 / 1024, lines: {in: 'ingress_bytes', out: 'egress_bytes'}},
	Connections: {lines: {all: 'conns'}},
	'Free disk space': {unit: 'GB', digits: 1, scale: 1 / GB, lines: {all: 'persistent_storage_avail'}},
}

/** machineCharts returns the charts of a machine or the cluster. @param {'nodes'|'cluster'} kind @param {?number} uid */
export function machineCharts(kind, uid) {
	const titles = Object.keys(machineDefinitions)
	return topSpots('Metrics', titles, async interval => {
		const samples = await history(kind, uid, interval, ['cpu_user', 'cpu_system', 'free_memory', 'ingress_bytes', 'egress_bytes', 'total_req', 'conns', 'persistent_storage_avail'])
		return [(title, height) => chart(samples, title, machineDefinitions[title], height), titles]
	})
}

const slotsOf = shard => shard.assigned_slots.replaceAll('-', '–')
const replicasOf = (db, shard) => db.parts.filter(s => s.assigned_slots === shard.assigned_slots)

function shardCharts(db) {
	const primaries = db.parts.filter(s => s.role === 'master'), which = select(primaries.map((s, i) => [i, 'Slots ' + slotsOf(s)]))
	const all = {
		'Ops/sec': {lines: {all: 'total_req'}}, 'Mean latency': {...ms, lines: {all: s => s.spent / s.total_req}},
		'Data (used memory)': {unit: 'MB', digits: 1, scale: 1 / MB, lines: {all: 'used_memory'}}, 'Total keys': {lines: {all: 'no_of_keys'}},
		Evictions: {...rate, lines: {all: 'evicted_objects'}}, Expirations: {...rate, lines: {all: 'expired_objects'}},
	}
	const section = charts('Shard metrics', async interval => {
		const byReplica = await history('shards', null, interval, ['total_req', 'avg_latency', 'used_memory', 'no_of_keys', 'evicted_objects', 'expired_objects'], db.uid)
		const samples = combine(replicasOf(db, primaries[which.value]).flatMap(s => byReplica.get(s.uid) ?? []), interval)
		return Object.entries(all).map(([title, one]) => chart(samples, title, one))
	})
	which.addEventListener('input', section.redraw)
	section.firstChild.after(field('Shard', which))
	return [h('section', busiestShards(db.uid)), section]
}

// combine merges the samples of a shard's replicas, any of which may have been the primary.
function combine(samples, interval) {
	const [, step, kept] = intervals.find(i => i[0] === interval), last = Math.max(...samples.map(s => s.time))
	const byTime = Map.groupBy(samples.filter(s => s.total_req != null), s => s.time)
	return Array.from({length: kept}, (_, i) => {
		const time = last - (kept - 1 - i) * step * 1000, same = byTime.get(time)
		return same ? {...same[0], ...totals(same)} : {time}
	})
}

const totals = samples => ({
	total_req: samples.reduce((sum, s) => sum + s.total_req, 0),
	spent: samples.reduce((sum, s) => sum + s.total_req * (s.avg_latency ?? 0), 0),
})

/** busiestShards ranks the shards of a database, or the top ten of all. @param {number} [uid] */
export function busiestShards(uid) {
	const list = h('div')
	let at = 0
	async function draw() {
		if (Date.now() - at < 4000) return
		at = Date.now()
		const stats = await getIfAny('/v1/shards/stats?interval=1sec&metrics=total_req,avg_latency' + (uid ? '&parent_uid=' + uid : '')) ?? []
		const shards = databases.filter(db => !uid || db.uid === uid).flatMap(db => db.parts.filter(s => s.role === 'master' && s.status === 'active').map(shard => {
			const samples = stats.find(one => one.uid === shard.uid)?.intervals ?? [], {total_req: requests, spent} = totals(samples)
			return {db, shard, rate: samples.length ? requests / samples.length : null, latency: spent / requests}
		})).sort((a, b) => b.rate - a.rate).slice(0, uid ? Infinity : 10)
		renew(list, table(['Database', 'Slots', 'Primary', '#Ops/sec', '#Latency', '#Memory'], shards.map(({db, shard, rate, latency}) => [
			h('a', {href: `#/database/${db.uid}/metrics/shards`}, named(db.name)), slotsOf(shard), machineName(shard.node_uid),
			rate == null ? '–' : count(rate), latency ? millis(latency) : '–', bytes(shard.used_memory)]), 'No shard is available.'))
	}
	draw().catch(() => {})
	listen(list, () => draw().catch(() => {}))
	return h('div.busiest-shards', h('h2', 'Busiest shards'), list)
}
