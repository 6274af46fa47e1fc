// The event log, and the actions that are running.

import {ask, get} from '../api.js'
import {downloadCSV} from '../csv.js'
import {actions, databaseBy, listen, machineName, machines, me} from '../data.js'
import {act, choice, h, named, renew, replace, sentence, table, tabs} from '../dom.js'
import {count, date, offset, second, span, zone} from '../format.js'
import {areDown, plain, said, textOf} from '../health.js'
import {confirm} from '../writes.js'

const parts = {'': ['Events', events], actions: ['Actions', under]}
const firstPage = 300, largestPage = 10000

export default async function ([part = '']) {
	const [title, show] = parts[part] ?? parts['']
	return {title: part ? title : 'Log', body: [h('h1', 'Log'), tabs(Object.entries(parts).map(([key, [text]]) => [text, '#/log' + (key && '/' + key), key === part]), 'Log'), await show()]}
}

const sourceOf = e => e.bdb_uid ? e.bdb_name ?? 'database ' + e.bdb_uid : e.node_uid ? machineName(e.node_uid) : 'cluster'
const originatorOf = e => e.originator_username.replace(/^node:(\d+)$/, (_, uid) => 'local user on ' + machineName(uid))
const withNames = text => text.replace(/\b(?:machine|node) (\d+)/gi, (_, uid) => machineName(uid))
const cellsOf = e => [e.time, e.category, e.severity, e.type, sourceOf(e), e.machine, originatorOf(e), e.originator_address, withNames(textOf(e))]

function events() {
	let category = '', loaded = [], limit = firstPage, cached = false
	const notice = h('div', {role: 'status'})
	const found = h('div.events', h('p.quiet', 'Loading…')), filter = h('input', {type: 'search', placeholder: 'Filter', 'aria-label': 'Filter the log', oninput: draw}), more = h('p.foot')
	const matches = e => (!category || e.category === category) && [cellsOf(e), plain(textOf(e))].join(' ').toLowerCase().includes(filter.value.toLowerCase())

	async function load() {
		const path = `/v1/logs?order=desc&limit=${limit}`, down = machines.filter(m => !m.serving).map(m => m.name)
		const current = 2 * down.length <= machines.length && await get(path).catch(error => { if (error.code !== 'no_quorum') throw error })
		loaded = current || await get(path + '&last_known=true')
		cached = !current
		renew(notice, cached && h('p', h('span.state.warn', 'Log unavailable'), ' The log needs a majority of the machines', down.length > 0 && `, but ${areDown(down)}`,
			loaded.length ? '. These are the last known events. ' : '. ', h('a', {href: '#/alerts'}, 'Alerts'), ' shows the current problems.'))
		replace(more, !cached && loaded.length >= limit && limit < largestPage && act('Load earlier events', async () => { limit = Math.min(limit * 5, largestPage); await load() }))
		draw()
	}

	function draw() {
		renew(found, table(['Time', 'Type', 'Source', 'Machine', 'Originator', 'Description'], loaded.filter(matches).map(row), 'No event matches.'))
	}

	// exportAll reads the whole log, also the part that the page has not loaded.
	async function exportAll(button) {
		const rows = [['time', 'type', 'severity', 'event', 'source', 'machine', 'originator', 'originator_address', 'description']]
		const until = loaded.length >= limit ? '&etime=' + loaded[0].time.replace('Z', '.999Z') : ''
		try {
			for (let skip = 0; ; skip += largestPage) {
				const page = cached ? loaded : await get(`/v1/logs?order=desc&limit=${largestPage}&offset=${skip}${until}`)
				rows.push(...page.filter(matches).map(cellsOf))
				if (page.length < largestPage) return downloadCSV('events.csv', rows)
				button.textContent = `${count(skip + largestPage)} events read…`
			}
		} finally {
			button.textContent = 'Export CSV'
		}
	}

	load().catch(error => replace(found, h('p.refused', sentence(error))))
	listen(found, () => { if (limit === firstPage) load().catch(() => {}) })
	return [h('div.head', choice('Type', ['', 'Alert', 'Notification', 'Configuration'].map(name => [name, name || 'All']), category, name => { category = name; draw() }),
		h('div.tools', filter, act('Export CSV', exportAll))),
	h('p.small.quiet', zone.name.endsWith('UTC') ? 'Times are in UTC.' : `Times are in the ${zone.name} time zone (${offset(Date.now())}).`), notice, found, more]
}

const levels = {WARNING: 'warn', ERROR: 'down', CRITICAL: 'down'}

function row(e) {
	const time = Date.parse(e.time), level = levels[e.severity]
	return [h('time.still', {datetime: e.time}, `${date(time)}, ${second(time)}`), h(level ? 'span.state.' + level : 'span', {title: e.type}, e.category),
		databaseBy(e.bdb_uid) ? h('a', {href: '#/database/' + e.bdb_uid}, sourceOf(e)) : named(sourceOf(e)), named(e.machine ?? '–'),
		h('span', named(originatorOf(e)), e.originator_address && h('small.help', 'from ', e.originator_address)), h('bdi.long', said(textOf(e)))]
}

// under shows actions: how far each is, what has come of it, and how to stop it.
function under() {
	const found = h('div')
	const draw = () => {
		const sorted = [...actions].sort((a, b) => b.creation_time - a.creation_time)
		renew(found, h('ol.line.actions', sorted.map(one => h('li', {'data-action': one.action_uid},
			h('time', {datetime: one.start_time}, second(Date.parse(one.start_time))),
			h('span', mark(one), ' ', h('b', words(one)), ' ', one.additional_info.object_name && named(one.additional_info.object_name), one.node_uid && [' ', machineName(one.node_uid)],
				one.additional_info.description && h('p.help', one.additional_info.description),
				(one.additional_info.result?.warnings ?? []).map(text => h('p.help', h('span.state.warn', 'Warning'), ' ', h('bdi.long', text)))),
			h('span.quiet', one.end_time ? 'took ' + span(Date.parse(one.end_time) - Date.parse(one.start_time)) : one.status)))),
		!sorted.length && h('p.quiet', 'There are no current or recent actions.'))
	}
	const stop = h('div.tools')
	const buttons = () => {
		const running = actions.filter(one => one.action_type === 'task' && ['running', 'queued'].includes(one.status))
		const now = running.map(one => one.action_uid).join()
		if (stop.dataset.of === now) return
		stop.dataset.of = now
		replace(stop, me.rights.update_bdb_with_action && running.map(one => act(`Stop: ${words(one)} ${one.additional_info.object_name ?? ''}`, async () => {
			await confirm('Stop', 'The action is canceled, and what it has done so far is not undone. A canceled import or restore can leave the database incomplete.')
			await ask('DELETE', '/v2/actions/' + one.action_uid)
		})))
	}
	draw()
	buttons()
	listen(found, () => { draw(); buttons() })
	return [h('p.quiet', 'Operations that are running, or that ended in the last few days.'), found, stop]
}

const words = one => { const text = one.name.replaceAll('-', ' ').replaceAll('_', ' '); return text.charAt(0).toUpperCase() + text.slice(1) }
const mark = one => one.status === 'failed' ? h('span.state.down', 'Failed') : one.status === 'cancelled' ? h('span.state.note', 'Stopped') : one.status === 'completed' ? null
	: h('span.state.busy', {style: {'--part': one.progress + '%'}}, one.progress + '\u00a0%')
