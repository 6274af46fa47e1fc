// Elements without markup in strings: whatever users have typed becomes text, never HTML.

const svg = new Set(['svg', 'path', 'rect', 'line', 'text', 'g', 'circle'])

// h('td.number', {title: 'x', onclick: f, style: {'--part': '40%'}}, 'text', element, [more])
export function h(tag, ...rest) {
	const [name, ...classes] = tag.split('.')
	const el = svg.has(name) ? document.createElementNS('http://www.w3.org/2000/svg', name) : document.createElement(name)
	if (classes.length) el.setAttribute('class', classes.join(' '))
	const props = rest[0]?.constructor === Object ? rest.shift() : {}
	for (const [key, value] of Object.entries(props)) {
		if (value == null || value === false) continue
		if (key === 'style') for (const [k, v] of Object.entries(value)) el.style.setProperty(k, v)
		else if (key.startsWith('on')) el.addEventListener(key.slice(2), value)
		else if (key === 'value') el.value = value
		else el.setAttribute(key, value === true ? '' : value)
	}
	fill(el, rest)
	return el
}

function fill(el, children) {
	for (const child of children.flat(Infinity)) if (child != null && child !== false) el.append(child)
}

export function replace(el, ...children) {
	el.textContent = ''
	fill(el, children)
	return el
}

// named is text of a user within other text: its direction is its own.
export const named = text => h('bdi', text)

// announce has screen readers say something that changed.
export function announce(text) { document.getElementById('news').textContent = text }

// copyable is a value with a button that copies it. It can be hidden where it stands above already.
export function copyable(text, label = 'Copy', hidden = false) {
	const button = h('button.small', {type: 'button', onclick: async () => {
		try {
			await navigator.clipboard.writeText(text)
			button.textContent = 'Copied'
		} catch {
			getSelection().selectAllChildren(value)
			button.textContent = 'Selected'
		}
		setTimeout(() => { button.textContent = label }, 1500)
	}}, label)
	const value = h('code' + (hidden ? '.hidden' : ''), text)
	return h('span.copyable', value, button)
}

// choice is a row of buttons of which one is chosen.
export function choice(label, options, chosen, onchange) {
	const name = 'c' + Math.random().toString(36).slice(2)
	return h('fieldset.choice', h('legend.quiet', label), options.map(([value, text]) => h('label',
		h('input', {type: 'radio', name, value, checked: value === chosen, onchange: () => onchange(value)}), h('span', text))))
}

// table takes the names of its columns, those of numbers with # before, and rows of cells. On a narrow screen each row becomes a list with these names.
export function table(heads, rows, empty = 'Nothing here.') {
	const names = heads.map(t => t.replace('#', '')), kind = i => heads[i][0] === '#' ? '.number' : ''
	return h('div.scroll', h('table.stack', h('thead', h('tr', names.map((t, i) => t ? h('th' + kind(i), {scope: 'col'}, t) : h('td')))),
		h('tbody', rows.map(cells => h('tr', cells.map((cell, i) => h('td' + kind(i), {'data-name': names[i]}, cell)))),
			!rows.length && h('tr', h('td.quiet', {colspan: heads.length}, empty)))))
}

/** tabs is a row of links. @param {[string, string, boolean][]} items label, address, and whether it is open @param {string} label */
export const tabs = (items, label) => h('nav.tabs', {'aria-label': label},
	items.map(([text, href, here]) => h('a', {href, 'aria-current': here && 'page'}, text)))

/** facts lists names with their values, and leaves out those without one. @param {Record<string, any>} all */
export const facts = all => h('dl.facts', Object.entries(all).map(([name, value]) => (value || value === 0) && h('div', h('dt', name), h('dd', value))))

export function select(options, chosen) {
	return h('select', options.map(([value, text]) => h('option', {value, selected: String(value) === String(chosen)}, text)))
}

// field is a labelled control with a line of help, which also takes errors.
export function field(label, control, help = '') {
	const id = 'f' + Math.random().toString(36).slice(2)
	control.id = id
	control.setAttribute('aria-describedby', id + 'h')
	return h('div.field', {'data-help': help}, h('label', {for: id}, label), control, h('p.help', {id: id + 'h'}, help))
}

/**
 * form runs something when it is sent. While that takes its button is off, and a refusal stands above the button: what was typed stays. It can return the
 * page that follows.
 * @param {Node[]} rows @param {string} label of the button @param {() => Promise<?string>} run @param {Node[]} more buttons
 */
export function form(rows, label, run, ...more) {
	const wrong = h('p.refused', {role: 'alert'}), button = h('button.first', label)
	const el = h('form', {onsubmit: async e => {
		e.preventDefault()
		if (button.disabled) return
		button.disabled = true
		wrong.textContent = ''
		try {
			await follow(el, run)
		} catch (error) {
			wrong.textContent = sentence(error)
		}
		button.disabled = false
	}}, rows, wrong, h('div.tools', button, more))
	return el
}

// follow runs an action and opens the page that it returns, unless the user has navigated meanwhile.
// The old page stays connected while the next one loads, so the address is compared too.
async function follow(el, run) {
	const from = location.hash, page = await run()
	if (typeof page === 'string' && el.isConnected && location.hash === from) location.hash = page
}

/** act is a button that runs something, and says beside itself why that can't be. It can return the page that follows. */
export function act(label, run, props = {}) {
	const wrong = h('span.refused', {role: 'alert'}), {kind = '', ...rest} = props
	const button = h('button' + kind, {type: 'button', ...rest, onclick: async () => {
		button.disabled = true
		wrong.textContent = ''
		try {
			await follow(button, () => run(button))
		} catch (error) {
			wrong.textContent = sentence(error)
		}
		button.disabled = false
	}}, label)
	return h('span.act', button, wrong)
}

/** Canceled ends an action that the user has declined. It has no message. */
export class Canceled extends Error {}

/** sentence is what an error says, as one. */
export function sentence(error) {
	if (error instanceof Canceled) return ''
	const text = error.message.replace(/\.$/, '')
	return text.charAt(0).toUpperCase() + text.slice(1) + '.'
}

/**
 * renew makes el look like what is new, and leaves what is the same: focus, selection and the pointer's place stay. For parts without listeners of their own.
 * @param {Element} el @param {...any} children
 */
export function renew(el, ...children) {
	const fresh = document.createElement('div')
	fill(fresh, children)
	match(el, fresh)
	return el
}

function match(old, fresh) {
	const now = [...fresh.childNodes]
	now.forEach((node, i) => {
		const was = old.childNodes[i]
		if (!was) return old.append(node)
		if (was.isEqualNode(node)) return
		if (was.nodeType !== 1 || was.nodeName !== node.nodeName || was.nodeName === 'svg') return was.replaceWith(node)
		for (const {name} of [...was.attributes]) if (!node.hasAttribute(name)) was.removeAttribute(name)
		for (const {name, value} of node.attributes) if (was.getAttribute(name) !== value) name === 'style' ? was.style.cssText = value : was.setAttribute(name, value)
		match(was, node)
	})
	while (old.childNodes.length > now.length) old.lastChild.remove()
}

/** tell has a field say what is wrong with it, or else what comes of its value. */
export function tell(row, wrong, help) {
	const control = row.querySelector('input, select, textarea'), says = row.querySelector('.help')
	row.classList.toggle('wrong', !!wrong)
	control.setAttribute('aria-invalid', !!wrong)
	if (wrong) says.textContent = wrong.replace(/^[a-z_]+: /i, '')
	else if (help?.length) replace(says, help)
	else says.textContent = row.dataset.help
}
