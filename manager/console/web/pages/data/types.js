// How each data type is read page by page, and how its elements are changed.

import {moduleTypes} from './module_types.js'
import {deleted} from './session.js'

/**
 * @typedef {object} Type
 * @property {string} label
 * @property {string} [length] the command that returns the number of elements
 * @property {string} [unit]
 * @property {string[]} [columns]
 * @property {(s: Session, key: string, at: any) => Promise<{rows: Reply[][], next: any}>} [page] next is null on the last page
 * @property {(s: Session, key: string, row: string[], value: string) => Promise} [set] changes the last column
 * @property {(s: Session, key: string, row: string[]) => Promise} [remove]
 * @property {(s: Session, key: string, row: string[]) => Promise} [add] takes the columns in inputs
 * @property {string[]} [inputs]
 * @property {import('./module_types.js').Viewer} [show] takes the place of columns and page
 * @typedef {import('./session.js').Session} Session
 * @typedef {import('./session.js').Reply} Reply
 */

const pageSize = 50
const pairs = items => items.flatMap((item, i) => i % 2 ? [] : [[item, items[i + 1]]])

const scanned = (command, toRows) => async (s, key, cursor = '0') => {
	const [next, items] = await s.read(command, key, cursor, 'COUNT', pageSize)
	return {rows: toRows(items.value), next: next.value === '0' ? null : next.value}
}

// limited takes one row more than a page has, which shows whether another page follows.
const limited = (rows, next) => ({rows: rows.slice(0, pageSize), next: rows.length > pageSize ? next : null})

// addTo runs a command only if its key still exists, because it would otherwise create the key.
const addTo = async (s, type, ...command) => (await s.edit([command], ['TYPE', command[1]], type))[0]

/** @type {Record<string, Type>} */
export const types = {
	string: {label: 'String', length: 'STRLEN', unit: 'byte'},
	hash: {
		label: 'Hash', length: 'HLEN', unit: 'field', columns: ['Field', 'Value'], page: scanned('HSCAN', pairs),
		set: (s, key, [name, was], value) => s.edit([['HSETEX', key, 'KEEPTTL', 'FIELDS', 1, name, value]], ['HGET', key, name], was),
		remove: (s, key, [name]) => s.read('HDEL', key, name),
		async add(s, key, [name, value]) {
			if (await addTo(s, 'hash', 'HSETNX', key, name, value) === '0') throw new Error('the field already exists')
		},
	},
	list: {
		label: 'List', length: 'LLEN', unit: 'element', columns: ['Index', 'Element'], inputs: ['Element'],
		page: async (s, key, at = 0) => limited((await s.read('LRANGE', key, at, at + pageSize)).map((item, i) => [{value: String(at + i)}, item]), at + pageSize),
		set: (s, key, [index, was], value) => s.edit([['LSET', key, index, value]], ['LINDEX', key, index], was),
		// Redis removes only by value. A duplicate is first replaced with a unique one, in a transaction.
		async remove(s, key, [index, was]) {
			const first = ['LPOS', key, was, 'MAXLEN', +index + 1], unique = crypto.randomUUID()
			return await s.read(...first) === index ? s.edit([['LREM', key, 1, was]], first, index)
				: s.edit([['LSET', key, index, unique], ['LREM', key, 1, unique]], ['LINDEX', key, index], was)
		},
		async add(s, key, [element]) {
			if (await s.read('RPUSHX', key, element) === '0') throw deleted()
		},
	},
	set: {
		label: 'Set', length: 'SCARD', unit: 'member', columns: ['Member'], page: scanned('SSCAN', items => items.map(item => [item])),
		// Adding first keeps a set with one member, and its TTL. Adding again covers an unchanged value.
		set: (s, key, [was], value) => s.edit([['SADD', key, value], ['SREM', key, was], ['SADD', key, value]], ['SISMEMBER', key, was], '1'),
		remove: (s, key, [member]) => s.read('SREM', key, member),
		add: (s, key, [member]) => addTo(s, 'set', 'SADD', key, member),
	},
	zset: {
		label: 'Sorted set', length: 'ZCARD', unit: 'member', columns: ['Member', 'Score'],
		page: async (s, key, at = 0) => limited(pairs(await s.read('ZRANGE', key, at, at + pageSize, 'WITHSCORES')), at + pageSize),
		set: (s, key, [member, was], score) => s.edit([['ZADD', key, 'XX', score.trim(), member]], ['ZSCORE', key, member], was),
		remove: (s, key, [member]) => s.read('ZREM', key, member),
		async add(s, key, [member, score]) {
			if (await addTo(s, 'zset', 'ZADD', key, 'NX', score.trim(), member) === '0') throw new Error('the member already exists')
		},
	},
	stream: {
		label: 'Stream', length: 'XLEN', unit: 'message', columns: ['ID', 'Fields'], inputs: ['Field', 'Value'],
		async page(s, key, from = '-') {
			const rows = (await s.read('XRANGE', key, from, '+', 'COUNT', pageSize + 1)).map(({value: [id, {value: fields}]}) => [id, {
				value: pairs(fields).map(([name, value]) => `${name.value}: ${value.value}`).join('\n'),
				omitted: fields.reduce((sum, item) => sum + (item.omitted ?? 0), 0),
			}])
			return limited(rows, rows.at(-1)?.[0].value)
		},
		remove: (s, key, [id]) => s.read('XDEL', key, id),
		async add(s, key, [name, value]) {
			if (await s.read('XADD', key, 'NOMKSTREAM', '*', name, value) === null) throw deleted()
		},
	},
	'ReJSON-RL': {label: 'JSON'},
	...moduleTypes,
}

/** labelOf returns the label for a reply of TYPE. @param {string} name */
export const labelOf = name => types[name]?.label ?? name
