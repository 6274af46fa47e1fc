// The search dialog, which opens with "/".

import {h, replace} from './dom.js'
import {find} from './places.js'

export function openSearch() {
	const found = h('ul', {id: 'found', role: 'listbox', 'aria-label': 'Found'})
	const input = h('input',
		{type: 'search', role: 'combobox', 'aria-expanded': 'true', 'aria-controls': 'found', 'aria-label': 'Search',
			placeholder: 'Database, machine, page or setting'})
	const dialog = h('dialog.search', {'aria-label': 'Search', onclose: () => dialog.remove(), onclick: e => e.target === dialog && dialog.close()},
		input, found)
	let at = 0

	function list() {
		const hits = find(input.value).slice(0, 12)
		at = 0
		replace(found,
			hits.map((x, i) => h('li', {role: 'option', id: 'hit' + i},
				h('a', {href: x.href, tabindex: -1, onclick: () => dialog.close()}, h('bdi', x.text), h('span.quiet', x.where)))),
			!hits.length && h('li.quiet', 'No results.'))
		choose(0)
	}

	function choose(i) {
		const options = found.querySelectorAll('[role=option]')
		if (!options.length) return
		at = (i + options.length) % options.length
		options.forEach((o, j) => o.setAttribute('aria-selected', j === at))
		input.setAttribute('aria-activedescendant', 'hit' + at)
	}

	input.addEventListener('input', list)
	input.addEventListener('keydown', e => {
		if (e.key === 'ArrowDown') choose(at + 1)
		else if (e.key === 'ArrowUp') choose(at - 1)
		else if (e.key === 'Enter') found.querySelector('[aria-selected=true] a')?.click()
		else return
		e.preventDefault()
	})
	document.body.append(dialog)
	list()
	dialog.showModal()
}
