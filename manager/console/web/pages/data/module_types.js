// Read-only views of the probabilistic types, time series, vector sets and suggestions.

import {facts, field, form, h, replace, table} from '../../dom.js'
import {plural} from '../../format.js'
import {graph} from '../../graph.js'
import {record} from './session.js'
import {literal} from './text.js'

/** @typedef {(session: import('./session.js').Session, key: string, at: any) => Promise<{shown: any, next?: any}>} Viewer */

const pageSize = 50, chartSamples = 500, latestDate = 8.64e15, largestValue = 1e300
const values = replies => replies.map(reply => reply.value)
const flat = value => Array.isArray(value) ? values(value).map(flat).join(Array.isArray(value[0]?.value) ? ', ' : ' ') : value ?? ''

const grid = (heads, cells, empty) => table(heads,
	cells.flatMap((_, i) => i % heads.length ? [] : [cells.slice(i, i + heads.length).map(text => text === null ? '–' : literal(text))]), empty)

async function properties(session, ...command) {
	const all = Object.entries(record({value: await session.read(...command)}))
	return facts(Object.fromEntries(all.map(([name, value]) => [name, flat(value) && literal(flat(value))])))
}

// question is a form with one field, whose text may have escapes.
function question(label, action, answer) {
	const input = h('input.mono', {spellcheck: 'false'}), result = h('div', {role: 'status'})
	return [form([field(label, input)], action, async () => {
		replace(result)
		replace(result, await answer(input.value))
	}), result]
}

/** @type {(prefix: string) => Viewer} */
const filter = prefix => async (s, key) => ({shown: [await properties(s, prefix + '.INFO', key),
	question('Item', 'Check item', async item => h('p', literal(item),
		await s.read(prefix + '.EXISTS', key, item) === '1' ? ' is probably in the filter.' : ' is not in the filter.'))]})

/** @type {Viewer} */
const countMin = async (s, key) => ({shown: [await properties(s, 'CMS.INFO', key),
	question('Item', 'Count item', async item => h('p', literal(item), ` has a count of at most ${flat(await s.read('CMS.QUERY', key, item))}.`))]})

/** @type {Viewer} */
async function topK(s, key, at = 0) {
	const all = values(await s.read('TOPK.LIST', key, 'WITHCOUNT')), end = at + 2 * pageSize
	return {next: end < all.length ? end : null,
		shown: [await properties(s, 'TOPK.INFO', key), grid(['Item', 'Estimated count'], all.slice(at, end), 'There are no items.')]}
}

/** @type {Viewer} */
async function digest(s, key) {
	const quantiles = ['0', '0.25', '0.5', '0.75', '0.9', '0.99', '0.999', '1'], found = values(await s.read('TDIGEST.QUANTILE', key, ...quantiles))
	return {shown: [await properties(s, 'TDIGEST.INFO', key), grid(['Quantile', 'Estimated value'], quantiles.flatMap((q, i) => [q, found[i]]))]}
}

/** @type {Viewer} */
async function series(s, key, to = '+') {
	const found = values(await s.read('TS.REVRANGE', key, '-', to, 'COUNT', chartSamples + 1)).map(values), rows = found.slice(0, chartSamples)
	const samples = rows.map(([time, value]) => ({time: +time, value: Math.abs(value) < largestValue ? +value : null})).reverse()
	const charted = rows.length > 1 && samples.at(-1).time < latestDate
	return {next: found[chartSamples]?.[0], shown: [
		charted && graph({title: to === '+' ? 'Latest samples' : 'Earlier samples', unit: plural(rows.length, 'sample'), series: [{samples}], raw: true, height: 200}),
		await properties(s, 'TS.INFO', key),
		h('details', {open: !charted}, h('summary', 'Samples, newest first'), grid(['Timestamp', 'Value'], rows.flat(), 'There are no samples.'))]}
}

/** @type {Viewer} */
async function vectors(s, key, from = '-') {
	const names = values(await s.read('VRANGE', key, from, '+', pageSize + 1))
	const similar = async name => grid(['Element', 'Similarity', 'Attributes'], values(await s.read('VSIM', key, 'ELE', name, 'WITHSCORES', 'WITHATTRIBS')))
	return {next: names.length > pageSize ? '[' + names[pageSize] : null,
		shown: [await properties(s, 'VINFO', key), question('Similar to element', 'Find similar', similar), grid(['Element'], names.slice(0, pageSize))]}
}

/** @type {Viewer} */
async function suggestions(s, key) {
	const complete = async prefix => grid(['Suggestion', 'Payload'], values(await s.read('FT.SUGGET', key, prefix, 'MAX', 10, 'WITHPAYLOADS')), 'Nothing matches.')
	return {shown: [question('Prefix', 'Complete', complete), h('h3', 'Top suggestions'), await complete('')]}
}

/** @type {Record<string, import('./types.js').Type>} */
export const moduleTypes = {
	'MBbloom--': {label: 'Bloom filter', show: filter('BF')},
	MBbloomCF: {label: 'Cuckoo filter', show: filter('CF')},
	'CMSk-TYPE': {label: 'Count-min sketch', show: countMin},
	'TopK-TYPE': {label: 'Top-K', show: topK},
	'TDIS-TYPE': {label: 't-digest', show: digest},
	'TSDB-TYPE': {label: 'Time series', show: series},
	vectorset: {label: 'Vector set', length: 'VCARD', unit: 'element', show: vectors},
	trietype0: {label: 'Suggestions', length: 'FT.SUGLEN', unit: 'string', show: suggestions},
}
