// The key browser. It scans in bounded steps, and builds only the folders that are open.

import {h, replace, select, sentence} from '../../dom.js'
import {bytes, count, plural} from '../../format.js'
import {literal, ttlText} from './text.js'
import {labelOf, types} from './types.js'
import {describe, showValue} from './value.js'

const pageSize = 500, maxKeys = 20000, rowsAtOnce = 100
const byName = new Intl.Collator('en', {numeric: true}).compare

/** keys returns the tool. @param {import('./session.js').Session} session */
export function keys(session) {
	const pattern = h('input.mono', {type: 'search', placeholder: 'user:* or an exact key', spellcheck: 'false', autocapitalize: 'none'})
	const type = select([['', 'All types'], ...Object.entries(types).map(([name, {label}]) => [name, label])], '')
	const tree = h('div.tree'), status = h('p.help', {role: 'status'}), wrong = h('p.refused', {role: 'alert'})
	const value = h('div.value', h('p.quiet', 'Select a key to see its value.'))
	const more = h('button.small', {type: 'button', onclick: () => scan.running ? scan.stopped = true : proceed(scan)})
	const view = {open: new Set(), limits: new Map(), selected: null, choose}
	let scan

	function start(e) {
		e?.preventDefault()
		scan = {found: new Map(), cursor: '', hidden: 0, filter: {pattern: pattern.value, type: type.value}}
		proceed(scan)
	}

	async function step(own) {
		const {pattern, type} = own.filter
		if (!pattern || /[*?[]/.test(pattern)) return session.post('keys', {...own.filter, cursor: own.cursor})
		const info = await describe(session, pattern)
		return {cursor: '0', hidden: 0, keys: info && (!type || type === info.type) ? [info] : []}
	}

	async function proceed(own) {
		const goal = own.found.size + pageSize
		Object.assign(own, {running: Date.now(), stopped: false})
		wrong.textContent = ''
		draw()
		try {
			do {
				const page = await step(own)
				if (own !== scan) return
				for (const info of page.keys) own.found.set(info.key, info)
				Object.assign(own, {cursor: page.cursor, hidden: own.hidden + page.hidden})
				draw(page.keys.length > 0)
			} while (own.cursor !== '0' && own.found.size < goal && !own.stopped && tree.isConnected)
		} catch (error) {
			if (own === scan) wrong.textContent = sentence(error)
		}
		own.running = 0
		draw(false)
	}

	function draw(changed = true) {
		const complete = scan.cursor === '0', full = scan.found.size >= maxKeys
		replace(status, plural(scan.found.size, 'key'), complete ? '. The scan is complete.' : scan.running ? ` so far. Scanning for ${count((Date.now() - scan.running) / 1000)} s…`
			: full ? ' so far. Use a narrower pattern to see others.' : ' so far. The scan is not complete.',
		scan.hidden > 0 && ` ${plural(scan.hidden, 'more key is', 'more keys are')} hidden. The browser hides keys that your ACL does not allow, and key names longer than 64 KB.`)
		more.hidden = complete || full
		more.textContent = scan.running ? 'Stop' : 'Scan more'
		if (changed) replace(tree, folder([...scan.found.values()], 0, view))
	}

	function choose(key, button) {
		tree.querySelector('[aria-current]')?.removeAttribute('aria-current')
		button.setAttribute('aria-current', 'true')
		view.selected = key
		showValue(value, session, key, info => {
			if (info) scan.found.set(key, info)
			else scan.found.delete(key)
			draw()
		})
	}

	type.addEventListener('input', start)
	start()
	return h('div.browser', h('div',
		h('form.filter', {onsubmit: start}, h('label', 'Pattern', pattern), h('label', 'Type', type), h('button', 'Scan')),
		h('div.head', status, more), wrong, tree), value)
}

// folder lists keys that share their first `from` characters, grouped by what precedes the next colon.
function folder(infos, from, view, depth = 0) {
	const prefix = infos[0]?.key.slice(0, from), list = h('ul')
	const groups = Map.groupBy(infos, ({key}) => depth < 12 ? key.slice(0, key.indexOf(':', from) + 1) : '')
	const folders = [...groups].filter(([name, inside]) => name && inside.length > 1).sort(([a], [b]) => byName(a, b))
	const leaves = [...groups].flatMap(([name, inside]) => name && inside.length > 1 ? [] : inside).sort((a, b) => byName(a.key, b.key))
	const entries = [...folders, ...leaves]

	const branch = ([name, inside]) => {
		const content = h('div'), fill = () => { if (!content.firstChild) content.append(folder(inside, name.length, view, depth + 1)) }
		const el = h('details', {open: view.open.has(name) || entries.length === 1, ontoggle: () => {
			view.open[el.open ? 'add' : 'delete'](name)
			fill()
		}}, h('summary', {'aria-label': name}, literal(name.slice(from)), ' ', h('span.quiet', plural(inside.length, 'key'))), content)
		if (el.open) fill()
		return el
	}
	const leaf = ({key, type, bytes: size, ttl_ms: ttl}) => h('button.key', {type: 'button', 'aria-label': key.slice(0, 300), 'aria-current': key === view.selected && 'true',
		onclick: e => view.choose(key, e.currentTarget)}, literal(key.slice(from)), h('span', labelOf(type)), h('span.number', size == null ? '–' : bytes(size)), h('span.number', ttlText(ttl)))

	function draw() {
		const limit = view.limits.get(prefix) ?? rowsAtOnce
		return replace(list, entries.slice(0, limit).map(entry => h('li', Array.isArray(entry) ? branch(entry) : leaf(entry))),
			entries.length > limit && h('li', h('button.small', {type: 'button', onclick: () => {
				view.limits.set(prefix, limit + 5 * rowsAtOnce)
				draw()
			}}, `Show more (${count(entries.length - limit)})`)))
	}
	return draw()
}
