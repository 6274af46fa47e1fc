// The largest keys, and memory by prefix. A small database is scanned whole, and a large one sampled.

import {act, h, replace, table} from '../../dom.js'
import {bytes, count, plural} from '../../format.js'
import {full} from '../databases.js'
import {literal, ttlText} from './text.js'
import {labelOf} from './types.js'

const sampleSize = 10000, maxRows = 20
const sum = (items, of) => items.reduce((total, item) => total + of(item), 0)

/** analysis returns the tool. @param {import('./session.js').Session} session */
export function analysis(session) {
	const result = h('div'), status = h('p', {role: 'status'})
	const progress = n => {
		status.textContent = `Examined ${plural(n, 'key')}…`
		return status.isConnected
	}
	return [h('div.head', h('p.quiet', `Examines about ${count(sampleSize)} keys at most, without reading their values.`), act('Analyze', async () => {
		replace(result)
		const {keys, total, hidden, exact} = await collect(session, progress).finally(() => replace(status))
		if (keys.length && keys.every(k => k.bytes == null)) throw new Error('your ACL does not allow MEMORY USAGE')
		replace(status, exact ? `All keys were examined: ${count(keys.length)}.`
			: `Estimated from ${count(keys.length)} random draws among ${plural(total, 'key')}. A rare large key can be missing, or be overweighted.`,
		hidden > 0 && ' Keys that you may not access are left out.')
		replace(result, report(keys))
	}, {kind: '.first'})), status, result]
}

// collect returns keys with weights: the number of keys that each one stands for.
async function collect(session, progress) {
	const draw = machine => session.post('sample', {node_uid: machine}), drawn = s => s.keys.length + s.hidden
	const samples = await Promise.all(session.machines(true).map(async machine => ({machine, ...await draw(machine)})))
	const total = sum(samples, s => s.total), whole = total <= sampleSize && await scanAll(session, progress)
	if (whole) return whole
	for (const s of samples) {
		while (drawn(s) < sampleSize * s.total / total && progress(sum(samples, drawn))) {
			const more = await draw(s.machine)
			if (!drawn(more)) break
			s.keys.push(...more.keys)
			s.hidden += more.hidden
		}
	}
	return {total, hidden: sum(samples, s => s.hidden), keys: samples.flatMap(s => s.keys.map(k => ({...k, weight: s.total / drawn(s)})))}
}

// scanAll returns null if the database has grown too large for a complete scan.
async function scanAll(session, progress) {
	const found = new Map()
	for (let cursor = '', hidden = 0; found.size + hidden < 2 * sampleSize && progress(found.size);) {
		const page = await session.post('keys', {cursor})
		for (const k of page.keys) found.set(k.key, {...k, weight: 1})
		hidden += page.hidden
		cursor = page.cursor
		if (cursor === '0') return {keys: [...found.values()], hidden, exact: true}
	}
	return null
}

function report(keys) {
	const memory = some => sum(some, k => k.bytes * k.weight), whole = memory(keys)
	const largest = [...new Map(keys.map(k => [k.key, k])).values()].sort((a, b) => b.bytes - a.bytes).slice(0, maxRows)
	const groups = [...Map.groupBy(keys, ({key}) => key.slice(0, key.indexOf(':') + 1))].map(([prefix, some]) => ({prefix, some, size: memory(some)})).sort((a, b) => b.size - a.size)
	const row = (name, some) => [name, count(sum(some, k => k.weight)), bytes(memory(some)), full(memory(some) / whole, false)]
	const rows = groups.slice(0, maxRows).map(({prefix, some}) => row(prefix ? literal(prefix + '*') : h('span.quiet', 'No prefix'), some))
	if (groups.length > maxRows) rows.push(row(h('span.quiet', 'Other prefixes'), groups.slice(maxRows).flatMap(g => g.some)))
	return h('div.two',
		h('div', h('h2', 'Largest keys'), table(['Key', 'Type', '#Memory', '#TTL'], largest.map(k => [literal(k.key), labelOf(k.type), bytes(k.bytes), ttlText(k.ttl_ms)]), 'No keys.')),
		h('div', h('h2', 'Memory by prefix'), table(['Prefix', '#Keys', '#Memory', 'Share'], rows, 'No keys.')))
}
