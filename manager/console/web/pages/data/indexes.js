// The search indexes of a logical database: their state and schema, and a form for queries.

import {act, facts, h, replace, sentence, table} from '../../dom.js'
import {bytes, count, plural} from '../../format.js'
import {record, show} from './session.js'
import {escape, literal} from './text.js'
import {showValue} from './value.js'

const pageSize = 20, small = {kind: '.small'}

// pager returns the buttons that call turn with the offset of another page.
const pager = (offset, total, what, turn) => (offset > 0 || total > pageSize) && h('div.tools',
	act('Previous ' + what, () => turn(offset - pageSize), {...small, disabled: offset === 0}),
	act('Next ' + what, () => turn(offset + pageSize), {...small, disabled: offset + pageSize >= total}))

function state(info) {
	if (+info.indexing) return h('span.state.busy', `Building, ${Math.floor(100 * info.percent_indexed)}%`)
	return +info.pending_vectors ? h('span.state.busy', 'Linking ', plural(+info.pending_vectors, 'vector')) : 'Ready'
}

// An attribute has three named values, followed by options that may lack a value.
const schema = info => table(['Field', 'Source', 'Type', 'Options'], info.attributes.map(attribute => {
	const [, source, , name, , type, ...options] = attribute.value.map(item => item.value)
	return [literal(name), literal(source), type, options.length > 0 && literal(options.join(' '))]
}))

/** indexes returns the tool. @param {import('./session.js').Session} session */
export function indexes(session) {
	const list = h('div', 'Loading…'), details = h('div')

	// An index that the user may not read, or that is broken, must not hide the others.
	async function row({value: name}) {
		try {
			const info = record({value: await session.read('FT.INFO', name)}), definition = record({value: info.index_definition})
			return [literal(name), definition.key_type, definition.prefixes.map(p => h('div', p.value ? literal(p.value) : 'All keys')), state(info),
				count(+info.num_docs), bytes(Math.round(info.total_index_memory_sz_mb * 2 ** 20)), count(+info.hash_indexing_failures),
				h('span.row-actions', act('Open', () => replace(details, index(session, name, info)), {...small, 'aria-label': 'Open ' + name}))]
		} catch (error) {
			return [literal(name), '', '', h('span.refused', sentence(error)), '', '', '', '']
		}
	}

	function load(offset) {
		replace(details)
		return show(list, async () => {
			const names = await session.read('FT._LIST').catch(error => {
				throw /unknown command|feature level/.test(error.message) ? new Error('this release has no search: upgrade the database') : error
			})
			const rows = []
			for (const name of names.slice(offset, offset + pageSize)) rows.push(await row(name))
			return [table(['Index', 'Key type', 'Prefixes', 'State', '#Documents', '#Memory', '#Failed documents', ''], rows,
				'This logical database has no indexes. Create one with FT.CREATE at the command prompt.'), pager(offset, names.length, 'indexes', load)]
		})
	}

	load(0)
	return [h('section', h('div.head', h('h2', 'Indexes'), h('div.tools', act('Refresh', () => load(0)))), list), details]
}

// index shows the schema of one index, and runs queries on it.
function index(session, name, info) {
	const query = h('input.mono', {value: '*', required: true, spellcheck: 'false', autocapitalize: 'none'})
	const results = h('div'), value = h('div.value', h('p.quiet', 'Select a key to see its document.'))
	const errors = record({value: info['Index Errors']}), {filter} = record({value: info.index_definition})
	const opener = key => h('button.key', {type: 'button', 'aria-label': key.slice(0, 300), onclick: e => {
		results.querySelector('[aria-current]')?.removeAttribute('aria-current')
		e.currentTarget.setAttribute('aria-current', 'true')
		showValue(value, session, key, () => {})
	}}, literal(key))

	// Each run has its own element, so that a slow reply cannot replace a newer one. Backslashes
	// belong to the query syntax, and are sent as typed.
	function run(text, offset) {
		const place = h('div', h('p.quiet', 'Searching…'))
		replace(results, place)
		return show(place, async () => {
			const [total, ...keys] = await session.read('FT.SEARCH', name, escape(text), 'NOCONTENT', 'LIMIT', offset, pageSize, 'DIALECT', 2)
			return [h('p.help', {role: 'status'}, plural(+total.value, 'document matches', 'documents match'), '.'),
				h('div.tree', h('ul', keys.map(key => h('li', opener(key.value))))), pager(offset, +total.value, 'results', to => run(text, to))]
		})
	}

	const failed = +info.hash_indexing_failures > 0
	return [h('section', h('h2', 'Schema of ', literal(name)), schema(info),
		(filter || failed) && facts({Filter: filter && literal(filter), 'Failed document': failed && literal(errors['last indexing error key']),
			Reason: failed && literal(errors['last indexing error'])})),
	h('section', h('div.browser', h('div',
		h('form.filter', {onsubmit: e => { e.preventDefault(); run(query.value, 0) }}, h('label', 'Query', query), h('button', 'Run query')), results), value))]
}
