// Downloads, and CSV files that are safe to open in a spreadsheet.

import {h} from './dom.js'

// Some locales split at semicolons or tabs and then ignore the quotes, so a cell can begin there too.
const formula = /(^|[;\t\r\n])(?=[\s"]*[=+\-@＝＋－＠])/g

/** @param {string|number|boolean|null} value */
const cell = value => typeof value === 'number' ? value : `"${String(value ?? '').replace(formula, "$1'").replaceAll('"', '""')}"`

/**
 * download has the browser save a text.
 * @param {string} name @param {string} type the media type @param {string} text
 */
export function download(name, type, text) {
	const href = URL.createObjectURL(new Blob([text], {type}))
	h('a', {href, download: name}).click()
	setTimeout(() => URL.revokeObjectURL(href), 10000)
}

/**
 * downloadCSV saves a table. The byte order mark makes Excel read it as UTF-8.
 * @param {string} name @param {Array<Array<string|number|boolean|null>>} rows including the header
 */
export const downloadCSV = (name, rows) => download(name, 'text/csv', '\ufeff' + rows.map(row => row.map(cell).join() + '\r\n').join(''))
