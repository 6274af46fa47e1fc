// The captures of a database with their entries, and its lease counts.

import {get} from '../../api.js'
import {act, facts, field, h, replace, table} from '../../dom.js'
import {bytes, count} from '../../format.js'
import {confirmAction} from '../../writes.js'
import {record, show, valueOf} from './session.js'
import {line, literal} from './text.js'

const pageSize = 20
const states = {active: ['', 'Active'], creating: ['.state.busy', 'Creating'], blocked: ['.state.down', 'Refusing writes'],
	unavailable: ['.state.down', 'Shard unavailable'], 'no-stream': ['.state.warn', 'No stream']}

/** captures returns the tool. @param {import('./session.js').Session} session */
export function captures(session) {
	const list = h('div', 'Loading…'), entries = h('div'), leases = h('div')

	// run uses the logical database of a capture, which need not be the selected one.
	async function run(c, ...args) {
		const {replies: [reply], notice} = await session.post('commands', {db: +c.db, confirmed: true, commands: [line(...args)]})
		if (notice) throw new Error(notice)
		return valueOf(reply)
	}

	// A command that has failed may have taken effect, so the list is reloaded after Cancel too.
	const change = (...dialog) => confirmAction(...dialog).finally(load)

	function create() {
		const input = value => h('input.mono', {value, required: true, spellcheck: 'false'})
		const name = input(''), values = input('0'), keep = input('16mb'), prefixes = h('textarea.mono', {spellcheck: 'false'})
		return change('Create capture', () => session.read('CHANGES', 'CREATE', name.value,
			...prefixes.value.split('\n').flatMap(p => p ? ['PREFIX', p] : []), 'VALUES', values.value.replaceAll(' ', ''), 'KEEP', keep.value.replaceAll(' ', '')),
		`This records changes to keys of logical database ${session.number} in a new stream.`,
		field('Stream name', name), field('Key prefixes', prefixes, 'One per line, without wildcards. Leave it empty for all keys.'),
		field('Value limit', values, 'Entries include values up to this size, such as 4kb. 0 includes none.'),
		field('Retention', keep, 'The stream is trimmed to this size. It counts toward the memory limit.'))
	}

	const drop = c => change('Drop capture', () => run(c, 'CHANGES', 'DROP', c.name),
		['This permanently deletes ', literal(c.name), ' with its entries and consumer groups. The captured keys remain.'])

	function browse(c, from) {
		const place = h('div')
		replace(entries, h('section', h('h2', 'Entries of ', literal(c.name)), place))
		return show(place, async () => {
			const all = (await run(c, 'XREVRANGE', c.name, from, '-', 'COUNT', pageSize + 1)).map(({value: [id, fields]}) => ({...record(fields), id: id.value}))
			return [table(['ID', 'Operation', 'Key', 'Event', 'Value'], all.slice(0, pageSize).map(e =>
				[e.id, e.op, e.op !== 'reset' && literal(e.key), e.event, e.form !== 'none' && literal(e.value)]), 'The stream is empty.'),
			all.length > pageSize && act('Older entries', () => browse(c, all.at(-1).id), {kind: '.small'})]
		})
	}

	function row(c) {
		const [kind, state] = states[c.state] ?? ['', c.state]
		return [literal(c.name), c.db, c.prefixes.length ? c.prefixes.map(p => h('div', literal(p.value))) : 'All keys', h('span' + kind, state),
			bytes(c.values), bytes(c.keep), count(c.length), bytes(c.backlog), count(c.resets), h('span.row-actions',
				c.state !== 'no-stream' && act('Entries', () => browse(c, '+'), {kind: '.small', 'aria-label': 'Entries of ' + c.name}),
				act('Drop', () => drop(c), {kind: '.small', 'aria-label': 'Drop ' + c.name}))]
	}

	function load() {
		replace(entries)
		return Promise.all([show(list, async () => {
			const all = await session.read('CHANGES', 'LIST').catch(error => {
				throw /unknown command/.test(error.message) ? new Error('this release has no captures: upgrade the database') : error
			})
			return table(['Stream', 'Logical database', 'Prefixes', 'State', '#Value limit', '#Retention', '#Length', '#Backlog', '#Resets', ''],
				all.map(record).map(row), 'This database has no captures.')
		}), show(leases, async () => {
			const now = (await get('/v1/bdbs/stats/last/' + session.uid))[session.uid]
			return now ? facts({Held: count(now.leases), 'Attached keys': count(now.lease_attached_keys), 'Granted/s': now.leases_granted.toFixed(1),
				'Expired/s': now.leases_expired.toFixed(1), 'FENCE rejections/s': now.fence_rejections.toFixed(1)}) : 'No recent metrics.'
		})])
	}

	load()
	return [h('section', h('h2', 'Leases'), leases),
		h('section', h('div.head', h('h2', 'Captures'), h('div.tools', act('Refresh', load), act('Create capture', create))), list), entries]
}
