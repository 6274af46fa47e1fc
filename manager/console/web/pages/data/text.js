// Keys and values as the API carries them: printable text with the escapes of redis-cli.

import {h} from '../../dom.js'
import {span} from '../../format.js'

const controls = {n: 10, r: 13, t: 9, a: 7, b: 8}

/** quote turns escaped text into one argument of a command line. @param {string|number} text */
export const quote = text => `"${String(text).replace(/\\[^]|["\\]/g, found => found.length > 1 ? found : '\\' + found)}"`

/** line builds a command line. @param {...(string|number)} args escaped text */
export const line = (...args) => args.map(quote).join(' ')

/** escape prepares plain text for quote. @param {string} text */
export const escape = text => text.replaceAll('\\', '\\\\')

/** bytesOf returns the bytes that escaped text stands for. @param {string} text */
export function bytesOf(text) {
	const encoder = new TextEncoder()
	return Uint8Array.from([...text.matchAll(/\\x([0-9a-f]{2})|\\([^])|[^\\]+/gi)].flatMap(([all, code, letter]) =>
		code ? parseInt(code, 16) : controls[letter] ?? [...encoder.encode(letter ?? all)]))
}

/**
 * plainText returns the text without escapes, or null if it has bytes that would be invisible.
 * Lines may end with LF or CRLF. @param {string} text
 */
export const plainText = text => /\\x|\\r(?!\\n)/.test(text.replaceAll('\\\\', '_')) ? null : new TextDecoder().decode(bytesOf(text))

/** wholeCharacters removes a split character or CRLF from the end of a page of text. @param {string} text */
export function wholeCharacters(text) {
	if (plainText(text) !== null) return text
	const end = text.replaceAll('\\\\', '__').search(/(\\x[c-f].(\\x[89ab].){0,2}|\\r)$/)
	return end > 0 && plainText(text.slice(0, end)) !== null ? text.slice(0, end) : text
}

/** hexDump formats bytes with their offsets. @param {string} text @param {number} offset */
export function hexDump(text, offset) {
	const all = [...bytesOf(text)], hex = (n, width) => n.toString(16).padStart(width, '0'), rows = []
	for (let i = 0; i < all.length; i += 16) rows.push(hex(offset + i, 8) + '  ' + all.slice(i, i + 16).map(n => hex(n, 2)).join(' '))
	return rows.join('\n')
}

/** literal displays a key or value, shortened to a length. @param {string} text @param {number} [most] */
export const literal = (text, most = 300) => text === '' ? h('span.quiet', '(empty)')
	: h('bdi.literal', {dir: 'ltr'}, text.slice(0, most), text.length > most && h('span.quiet', '…'))

/** ttlText formats the reply of PTTL. @param {?number} ms */
export const ttlText = ms => ms == null ? '–' : ms < 0 ? 'No TTL' : span(ms)
