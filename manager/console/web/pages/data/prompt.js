// The command prompt, with history, completion and hints. Each request uses a new connection, so
// SELECT and the queue of MULTI are kept here.

import {get} from '../../api.js'
import {machineName} from '../../data.js'
import {h, named, replace, sentence} from '../../dom.js'
import {count} from '../../format.js'
import {confirm} from '../../writes.js'
import {plainText, quote} from './text.js'

const maxEntries = 200, maxOutput = 200000

/** @type {Record<string, {summary: string, syntax: string, per_node?: boolean}>} */
let commands = {}

const wordsOf = text => text.trim().toUpperCase().split(/\s+/)
const nameOf = text => [2, 1].map(n => wordsOf(text).slice(0, n).join(' ').replace(/["']/g, '')).find(name => Object.hasOwn(commands, name))
const completions = text => text.trim() ? Object.keys(commands).filter(name => name.startsWith(text.trimStart().toUpperCase())) : []

/** format prints a reply as redis-cli does. @param {import('./session.js').Reply} reply */
function format({type, value, omitted}, indent = '') {
	if (type === 'nil') return '(nil)'
	if (type === 'status') return value
	if (type === 'string') return quote(value) + (omitted ? ` (and ${count(omitted)} more bytes)` : '')
	if (type !== 'array') return `(${type}) ${value}`
	const width = String(value.length).length, lines = value.map((item, i) => `${String(i + 1).padStart(width)}) ${format(item, indent + ' '.repeat(width + 2))}`)
	if (omitted) lines.push(`(and ${count(omitted)} more items)`)
	return lines.join('\n' + indent) || '(empty array)'
}

const help = name => name ? `${name} ${commands[name].syntax}\n${commands[name].summary}` : 'Enter help and the name of a command, such as: help set'

// These commands reply with text of several lines.
const verbatim = /^(INFO|LOLWUT|CLIENT (LIST|INFO)|CLUSTER (INFO|NODES)|\w+ (DOCTOR|GRAPH))$/

// The manager returns these errors before it sends any command.
const rejections = ['unknown_command', 'command_not_supported', 'invalid_param']

// isLogin reports whether a line is AUTH or HELLO, also inside ONCE and FENCE.
function isLogin(text) {
	const words = (text.toUpperCase().match(/(?:"(?:\\.|[^"\\])*"|'(?:\\'|[^'])*'|\S)+/g) ?? []).map(word => word.replace(/["']/g, ''))
	while (words[0] === 'ONCE' || words[0] === 'FENCE') words.splice(0, words[0] === 'ONCE' ? 2 : words[3] === 'ATTACH' ? 4 : 3)
	return ['AUTH', 'HELLO'].includes(words[0])
}

// refuseLogin answers AUTH and HELLO, which may contain a password and are never sent.
const refuseLogin = text => /\bAUTH\b/i.test(text) ? '(error) To log in as another user, select Change user.'
	: '(error) HELLO is not available here, because the prompt always uses RESP2. For RESP3, use redis-cli -3.'

/** prompt returns the tool. @param {import('./session.js').Session} session */
export function prompt(session) {
	const output = h('div.terminal', {role: 'log', tabindex: 0, dir: 'ltr', 'aria-label': 'Output'}), hint = h('p.help.hint', {id: 'hint'})
	const input = h('input.mono', {spellcheck: 'false', autocomplete: 'off', autocapitalize: 'none', 'aria-describedby': 'hint', oninput: showHint, onkeydown})
	const button = h('button.first', 'Run'), {history} = session
	const load = async () => { if (!commands.GET) commands = await get('/v1/commands') }
	let queue = null, position = history.length, draft = '', previous = Promise.resolve()

	function showHint() {
		const name = nameOf(input.value), others = completions(input.value).filter(one => one !== name)
		replace(hint, name && [h('code', name, ' ', commands[name].syntax), h('br'), commands[name].summary, h('br')],
			others.slice(0, 12).join(', '), others.length > 12 && ', …', !input.value && 'Tab completes a command name. The arrow keys recall earlier commands.')
	}

	function onkeydown(e) {
		if (e.key === 'Tab' && !e.shiftKey) {
			const all = completions(input.value)
			if (!all.length) return
			let common = all[0]
			while (!all.every(name => name.startsWith(common))) common = common.slice(0, -1)
			if (all.length > 1 && common === input.value) return
			input.value = common + (all.length === 1 ? ' ' : '')
		} else if (e.key === 'ArrowUp' || e.key === 'ArrowDown') {
			if (position === history.length) draft = input.value
			position = Math.min(Math.max(position + (e.key === 'ArrowUp' ? -1 : 1), 0), history.length)
			input.value = history[position] ?? draft
		} else return
		e.preventDefault()
		showHint()
	}

	async function send(body, name) {
		try {
			const {replies, notice} = await session.post('commands', body)
			const text = reply => reply.type === 'string' && verbatim.test(name) && plainText(reply.value.replaceAll('\\r\\n', '\\n')) || format(reply)
			return [...replies.map(text), ...notice ? [`(${notice})`] : []].join('\n')
		} catch (error) {
			if (body.transaction && rejections.includes(error.code)) return `(error) ${sentence(error)}\n(The transaction was discarded, and nothing was executed.)`
			if (error.code !== 'confirmation_required') throw error
			await confirm('Run ' + /^[A-Z. ]+/.exec(error.message)[0].trim(), ['In ', named(session.db.name), ', ', sentence(error)])
			return send(Object.assign(body, {confirmed: true}), name)
		}
	}

	function transaction(word, text) {
		const queued = queue
		if (word === 'MULTI') {
			queue ??= []
			return queued ? '(error) ERR MULTI calls can not be nested' : 'OK'
		}
		if (!queued) return `(error) ERR ${word} without MULTI`
		if (word === 'SELECT') return queued.push(text) && '(error) SELECT must come before MULTI here, so this transaction will be discarded.'
		if (word !== 'EXEC' && word !== 'DISCARD') return queued.push(text) && 'QUEUED'
		queue = null
		return word === 'DISCARD' ? 'OK' : queued.length ? send({commands: queued, transaction: true}, word) : '(empty array)'
	}

	async function run(text) {
		await load()
		const [word, argument] = wordsOf(text), name = nameOf(text), body = {commands: [text]}
		if (word === 'HELP') return help(nameOf(text.slice(word.length)))
		if (queue || ['MULTI', 'EXEC', 'DISCARD'].includes(word)) return transaction(word, text)
		if (word === 'SELECT') {
			if (!/^\d{1,9}$/.test(argument)) return '(error) ERR value is not an integer or out of range'
			await session.post('commands', {db: +argument, commands: ['PING']})
			session.number = +argument
			const shown = document.getElementById('logical-database')
			if (shown) shown.value = session.number
			return 'OK'
		}
		if (!session.db.oss_cluster || !commands[name]?.per_node) return send(body, name)
		const results = []
		for (const uid of session.machines(true)) {
			results.push(`${machineName(uid)}:`, await send(Object.assign(body, {node_uid: uid}), name).catch(error => {
				if (!sentence(error)) throw error
				return '(error) ' + sentence(error)
			}))
		}
		return results.join('\n')
	}

	async function onsubmit(e) {
		e.preventDefault()
		const text = input.value.trim(), result = h('pre.wrapped', 'Running…'), secret = isLogin(text)
		if (!text) return
		if (!secret && text !== history.at(-1) && history.push(text) > maxEntries) history.shift()
		position = history.length
		input.value = ''
		showHint()
		if (text.toUpperCase() === 'CLEAR') return void replace(output)
		output.append(h('div', h('pre.wrapped.typed', queue ? '(TX)> ' : '> ', secret ? wordsOf(text)[0] + ' …' : text), result))
		if (output.children.length > maxEntries) output.firstChild.remove()
		output.scrollTop = output.scrollHeight
		previous = previous.then(() => secret ? refuseLogin(text) : run(text)).catch(error => sentence(error) ? '(error) ' + sentence(error) : '(canceled)')
		const reply = await previous
		result.textContent = reply.slice(0, maxOutput) + (reply.length > maxOutput ? '\n(The rest of the reply is not shown.)' : '')
		result.classList.toggle('failed', reply.startsWith('(error)'))
		output.scrollTop = output.scrollHeight
	}

	showHint()
	load().then(showHint, error => replace(hint, sentence(error)))
	return [output, h('form.filter', {onsubmit}, h('label', 'Command', input), button), hint]
}
