// One time line for what happened by itself and what people did; and what is under way.

import {ask, get} from '../api.js'
import {actions, databaseBy, listen, machineBy, may} from '../data.js'
import {act, choice, h, named, renew, replace} from '../dom.js'
import {clock, day, offset, span, zone} from '../format.js'
import {said, textOf} from '../health.js'
import {confirm} from '../writes.js'
import {alerts} from './alerts.js'
import {tabs} from './database.js'

const parts = {'': ['What happened', line], actions: ['Under way', under], alerts: ['When to warn', alerts]}
const kinds = {all: ['Everything', () => true], alerts: ['Warnings', e => e.severity !== 'INFO'], people: ['By people', e => e.originator_username && e.originator_username !== 'manager']}

export default async function ([part = '']) {
	const [title, show] = parts[part] ?? parts['']
	return {title: part ? title : 'Log', body: [h('h1', 'Log'), tabs(Object.entries(parts).map(([key, [text]]) => [text, '#/log' + (key && '/' + key), key === part]), 'Log'), await show()]}
}

function line() {
	let kind = 'all', events = [], limit = 300
	const found = h('div', h('p.quiet', 'Reading…')), filter = h('input', {type: 'search', placeholder: 'Name or word', 'aria-label': 'Search the log', oninput: draw}), more = h('p')

	async function load() {
		events = await get(`/v1/logs?order=desc&limit=${limit}`)
		replace(more, events.length >= limit && limit < 10000 && act('Show earlier ones', async () => { limit = Math.min(limit * 5, 10000); await load() }))
		draw()
	}

	function draw() {
		const word = filter.value.toLowerCase(), hits = events.filter(e => kinds[kind][1](e) && textOf(e).toLowerCase().includes(word))
		const days = Map.groupBy(hits, e => day(Date.parse(e.time)))
		renew(found, [...days].map(([name, list]) => h('section', h('h2', name), h('ol.line', list.map(entry)))), !hits.length && h('p.quiet', 'Nothing in the log has this in it.'))
	}

	load().catch(error => replace(found, h('p.refused', error.message)))
	listen(found, () => { if (limit === 300) load().catch(() => {}) })
	return [h('div.head', choice('Show', Object.entries(kinds).map(([key, [text]]) => [key, text]), kind, k => { kind = k; draw() }), filter),
		h('p.small.quiet', zone.utc ? 'Times are in UTC.' : `Times are in ${zone.name}, ${offset(Date.now())}.`), found, more]
}

const levels = {WARNING: 'warn', ERROR: 'down', CRITICAL: 'down'}

function entry(e) {
	const time = Date.parse(e.time), level = levels[e.severity], who = e.originator_username === 'manager' ? '' : e.originator_username
	const db = e.bdb_uid && databaseBy(e.bdb_uid), whole = textOf(e), at = db ? whole.lastIndexOf(db.name) : -1
	const text = h('bdi', at < 0 ? said(whole) : [said(whole.slice(0, at)), h('a', {href: '#/database/' + db.uid}, db.name), said(whole.slice(at + db.name.length))])
	return h('li', h('time', {datetime: e.time}, clock(time)), h('span', level ? h('span.state.' + level, text) : text),
		h('span.quiet', who && [named(who), e.originator_address && h('small', ' from ', e.originator_address)]))
}

// under shows actions: how far each is, what has come of it, and how to stop it.
function under() {
	const found = h('div')
	const draw = () => {
		const sorted = [...actions].sort((a, b) => b.creation_time - a.creation_time)
		renew(found, h('ol.line.actions', sorted.map(one => h('li', {'data-action': one.action_uid},
			h('time', {datetime: one.start_time}, clock(Date.parse(one.start_time))),
			h('span', mark(one), ' ', h('b', words(one)), ' ', one.additional_info.object_name && named(one.additional_info.object_name), one.node_uid && [' ', machineBy(one.node_uid)?.name ?? 'machine ' + one.node_uid],
				one.additional_info.description && h('p.help', one.additional_info.description)),
			h('span.quiet', one.end_time ? 'took ' + span(Date.parse(one.end_time) - Date.parse(one.start_time)) : one.status)))),
		!sorted.length && h('p.quiet', 'Nothing is under way, and nothing was lately.'))
	}
	const stop = h('div.tools')
	const buttons = () => {
		const running = actions.filter(one => one.action_type === 'task' && ['running', 'queued'].includes(one.status))
		const now = running.map(one => one.action_uid).join()
		if (stop.dataset.of === now) return
		stop.dataset.of = now
		replace(stop, may('update_bdb_with_action') && running.map(one => act(`Stop: ${words(one)} ${one.additional_info.object_name ?? ''}`, async () => {
			await confirm('Stop', 'The action is canceled, and what it has done so far is not undone. A canceled import or restore can leave the database incomplete.')
			await ask('DELETE', '/v2/actions/' + one.action_uid)
		})))
	}
	draw()
	buttons()
	listen(found, () => { draw(); buttons() })
	return [h('p.quiet', 'What takes a while, and for some days what has ended.'), found, stop]
}

const words = one => { const text = one.name.replaceAll('-', ' ').replaceAll('_', ' '); return text.charAt(0).toUpperCase() + text.slice(1) }
const mark = one => one.status === 'failed' ? h('span.state.down', 'Failed') : one.status === 'cancelled' ? h('span.state.note', 'Stopped') : one.status === 'completed' ? null
	: h('span.state.busy', {style: {'--part': one.progress + '%'}}, one.progress + '\u00a0%')
