// One key: its value page by page, and changes to the value and the TTL.

import {act, choice, field, h, replace, sentence, table} from '../../dom.js'
import {bytes, count, plural} from '../../format.js'
import {confirmAction} from '../../writes.js'
import {deleted, record, valueOf} from './session.js'
import {bytesOf, escape, hexDump, line, literal, plainText, ttlText, wholeCharacters} from './text.js'
import {labelOf, types} from './types.js'

/** @typedef {import('./session.js').Session} Session @typedef {import('./session.js').KeyInfo} KeyInfo */

const stringPage = 64 << 10, largestDocument = 4 << 20, small = {kind: '.small'}
const deletes = what => ['This permanently deletes ', what, '.']

/** describe returns null if the key does not exist. @param {Session} session @param {string} key @returns {Promise<?KeyInfo>} */
export async function describe(session, key) {
	const {replies: [type, ttl, size], read_only: readOnly} = await session.post('commands', {commands: [line('TYPE', key), line('PTTL', key), line('MEMORY', 'USAGE', key)]})
	const number = reply => reply.type === 'integer' ? +reply.value : null
	return valueOf(type) === 'none' ? null : {key, type: type.value, ttl_ms: number(ttl), bytes: number(size), readOnly}
}

/**
 * showValue displays a key in place.
 * @param {Element} place @param {Session} session @param {string} key @param {(info: ?KeyInfo) => void} changed
 */
export async function showValue(place, session, key, changed) {
	const body = h('div', h('p.quiet', 'Loading…')), pages = [undefined]
	const view = {session, key, format: '', readOnly: false, change}
	replace(place, h('h2', literal(key)), body)

	// change asks, and keeps the dialog with what was typed open if the database refuses.
	function change(label, action, parts, run) {
		return !view.readOnly && act(label, async () => {
			const shown = parts()
			await confirmAction(action, () => run(...shown.filter(part => part.read).map(part => part.read())), ...shown)
			await load(true)
		}, small)
	}

	async function load(report) {
		try {
			const info = await describe(session, key)
			if (report || !info) changed(info)
			replace(body, info ? await content(info) : h('p', 'The key does not exist.'))
		} catch (error) {
			replace(body, h('p.refused', {role: 'alert'}, sentence(error)), act('Reload', load, small))
		}
	}

	async function content(info) {
		const type = types[info.type], length = type?.length && +await session.read(type.length, key)
		const capture = info.type === 'stream' && await isCapture(session, key)
		view.readOnly = Boolean(info.readOnly || capture)
		const {shown, next = null} = !type ? {shown: h('p', 'Use the command prompt to read this type.')}
			: await (type.show ? type.show(session, key, pages.at(-1))
				: type.page ? elements(view, type, pages.at(-1)) : type.length ? string(view, length, pages.at(-1)) : json(view, info))
		const turn = (label, disabled, move) => act(label, () => { move(); return load() }, {...small, disabled})
		return [h('p.quiet', [labelOf(info.type), type?.unit && plural(length, type.unit), info.bytes != null && bytes(info.bytes) + ' of memory',
			info.ttl_ms > 0 ? `TTL ${count(info.ttl_ms / 1000)} s` : ttlText(info.ttl_ms)].filter(Boolean).join(' · ')),
		info.type === 'string' && await leaseNote(session, key),
		capture && h('p', 'This is the stream of a capture, so you cannot edit it. To drop it, open Captures and leases.'),
		h('div.tools', act('Reload', () => load(true), small), keyActions(view, info, type)), shown,
		(pages.length > 1 || next !== null) && h('div.tools', turn('Previous page', pages.length === 1, () => pages.pop()),
			h('span.small', 'Page ' + pages.length), turn('Next page', next === null, () => pages.push(next))),
		info.type === 'stream' && await consumerGroups(session, key)]
	}

	await load()
	if (place.getBoundingClientRect().top > innerHeight / 2) place.scrollIntoView()
}

/**
 * leaseNote describes a lease. It returns false for any other key, and if LEASE INFO is refused.
 * @param {Session} session @param {string} key
 */
async function leaseNote(session, key) {
	const {replies: [reply]} = await session.post('commands', {commands: [line('LEASE', 'INFO', key)]})
	const fields = reply.type !== 'error' && valueOf(reply)
	if (!fields) return false
	const [, , , token, , ttl, , left, , attached] = fields.map(valueOf)
	return h('p', `This key is a lease with token ${token}. It has ${(left / 1000).toFixed(1)} s of ${ttl / 1000} s left, and `,
		`${plural(+attached, 'attached key')}. Any change to the key ends the lease and deletes its attached keys.`)
}

// optional returns the elements of a reply that the page can do without, or none if it is refused.
const optional = (session, ...args) => session.read(...args).catch(() => [])

const isCapture = async (session, key) => (await optional(session, 'CHANGES', 'LIST')).map(record).some(c => c.name === key && +c.db === session.number)

async function consumerGroups(session, key) {
	const groups = (await optional(session, 'XINFO', 'GROUPS', key)).map(record)
	return groups.length > 0 && h('section', table(['Consumer group', 'Last delivered ID', '#Consumers', '#Pending', '#Lag'],
		groups.map(g => [literal(g.name), g['last-delivered-id'], count(g.consumers), count(g.pending), g.lag == null ? '–' : count(g.lag)])))
}

// fieldTTLs returns a text for each row of a hash, or none if no row expires.
async function fieldTTLs(session, key, rows) {
	const ttls = rows.length ? await optional(session, 'HPTTL', key, 'FIELDS', rows.length, ...rows.map(([name]) => name.value)) : []
	return ttls.some(ttl => +ttl.value >= 0) ? ttls.map(ttl => ttlText(ttl.value === '-2' ? null : +ttl.value)) : []
}

function keyActions(view, info, type) {
	const {session, key, change} = view
	const seconds = () => {
		const input = h('input', {type: 'number', min: 1, required: true, value: info.ttl_ms > 0 ? Math.ceil(info.ttl_ms / 1000) : ''})
		return Object.assign(field('TTL (seconds)', input), {read: () => input.value})
	}
	return [
		type?.add && change('Add ' + type.unit, 'Add ' + type.unit, () => (type.inputs ?? type.columns).map(label => editor(label, '')), (...row) => type.add(session, key, row)),
		change('Set TTL', 'Set TTL', () => [[literal(key), ' is deleted when this time has passed.'], seconds()], ttl => session.read('EXPIRE', key, ttl)),
		info.ttl_ms > 0 && change('Remove TTL', 'Remove TTL', () => [[literal(key), ' no longer expires.']], () => session.read('PERSIST', key)),
		change('Delete key', 'Delete key', () => [deletes(literal(key))], () => session.read('DEL', key)),
	]
}

// editor is a field for escaped text. It shows escapes only if the value is not plain text. A text
// area turns CRLF into LF, which can be undone only if all lines end alike.
function editor(label, text) {
	const decoded = plainText(text), crlf = decoded?.includes('\r'), plain = crlf && /(?<!\r)\n/.test(decoded) ? null : decoded
	const help = decoded === null ? 'This value has bytes that are not printable.' : 'This text has mixed line endings.'
	const input = h('textarea.mono', {rows: text.length > 80 ? 10 : 2, spellcheck: 'false', value: plain ?? text})
	return Object.assign(field(label, input, plain === null ? help + ' Write a byte as \\xNN, and a backslash as \\\\.' : crlf ? 'Lines are saved with CRLF endings.' : ''),
		{read: () => plain === null ? input.value : escape(input.value).replaceAll('\n', crlf ? '\\r\\n' : '\n')})
}

async function string(view, length, at = 0) {
	const {session, key, change} = view, page = await session.read('GETRANGE', key, at, at + stringPage - 1)
	const more = at + stringPage < length, text = more ? wholeCharacters(page) : page, end = at + bytesOf(text).length
	const formats = {Text: () => plainText(text), Escaped: () => text, Hex: () => hexDump(text, at)}, pre = h('pre.wrapped', {tabindex: 0, dir: 'ltr'})
	if (plainText(text) === null) delete formats.Text
	const first = view.format in formats ? view.format : Object.keys(formats)[0]
	pre.textContent = formats[first]()
	return {next: more ? end : null, shown: [
		h('div.head', choice('Format', Object.keys(formats).map(name => [name, name]), first, name => { pre.textContent = formats[view.format = name]() }),
			length > stringPage || at > 0 ? h('span.help', `Bytes ${count(at)} to ${count(end - 1)}. To change a value over 64 KB, use the command prompt.`)
				: change('Edit value', 'Save value', () => [['This replaces the value of ', literal(key), ', and keeps its TTL.'], editor('Value', text)],
					value => session.edit([['SET', key, value, 'KEEPTTL']], ['GET', key], text))),
		pre]}
}

// json lets the server indent the document, because JSON.parse would round large integers.
async function json({session, key, change}, info) {
	const advice = 'Use JSON.GET and JSON.SET with a path in the command prompt.'
	if (info.bytes > largestDocument) return {shown: h('p', 'This document is too large to show. ', advice)}
	const read = ['JSON.GET', key, 'INDENT', '  ', 'NEWLINE', '\\n', 'SPACE', ' ']
	const {replies: [reply]} = await session.post('commands', {commands: [line(...read)]}), text = valueOf(reply)
	if (text === null) throw deleted()
	const all = bytesOf(text), cut = reply.omitted > 0 || all.length > stringPage
	return {shown: [
		h('div.head', cut ? h('span.help', 'Only the first 64 KB are shown. ', advice)
			: change('Edit document', 'Save document', () => [['This replaces the document ', literal(key), ', and keeps its TTL.'], editor('Document', text)],
				value => session.edit([['JSON.SET', key, '$', value]], read, text))),
		h('pre.wrapped', {tabindex: 0, dir: 'ltr'}, new TextDecoder().decode(all.slice(0, stringPage), {stream: true}))]}
}

async function elements(view, type, at) {
	const {session, key, change} = view, {rows, next} = await type.page(session, key, at)
	const cell = ({value, omitted}) => value.length <= 300 ? literal(value) : h('details', h('summary', literal(value, 100)),
		h('pre.wrapped', {tabindex: 0, dir: 'ltr'}, value), omitted > 0 && h('p.help', `Another ${plural(omitted, 'byte')} are not shown.`))
	const ttls = type === types.hash ? await fieldTTLs(session, key, rows) : []
	return {next, shown: table([...type.columns, ...ttls.length ? ['#TTL'] : [], ''], rows.map((replies, i) => {
		const row = replies.map(reply => reply.value), what = () => [`the ${type.unit} `, literal(row[0]), ' of ', literal(key)]
		const whole = !replies.some(reply => reply.omitted), identified = type === types.list ? whole : !replies[0].omitted
		return [...replies.map(cell), ...ttls.slice(i, i + 1), h('span.row-actions',
			type.set && whole && change('Edit', 'Save value', () => [['This changes ', what(), '.'], editor(type.columns.at(-1), row.at(-1))], value => type.set(session, key, row, value)),
			identified && change('Delete', 'Delete ' + type.unit, () => [deletes(what())], () => type.remove(session, key, row)))]
	}), 'This page is empty.')}
}
