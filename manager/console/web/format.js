// Numbers and times as people read them. Each kind keeps its unit and digits, so that a changing number doesn't jump.

const whole = new Intl.NumberFormat('en', {maximumFractionDigits: 0})
export const MB = 2 ** 20, GB = 2 ** 30

export const count = n => whole.format(n)
export const percent = part => Math.floor(part * 100) + '\u00a0%'
export const millis = us => (us / 1000).toFixed(us < 10000 ? 2 : 1) + '\u00a0ms'

export function bytes(n) {
	if (n >= GB) return (n / GB).toFixed(n < 10 * GB ? 1 : 0) + '\u00a0GB'
	if (n >= MB) return +(n / MB).toFixed(n < 10 * MB ? 1 : 0) + '\u00a0MB'
	return n >= 1024 ? whole.format(n / 1024) + '\u00a0KB' : whole.format(n) + '\u00a0B'
}

export const zone = {
	utc: localStorage.getItem('utc') === '1',
	get name() { return this.utc ? 'UTC' : Intl.DateTimeFormat().resolvedOptions().timeZone },
	toggle() { this.utc = !this.utc; localStorage.setItem('utc', this.utc ? '1' : '0') },
}

function format(time, options) {
	return new Intl.DateTimeFormat('en-GB', {...options, timeZone: zone.utc ? 'UTC' : undefined}).format(time)
}

export const clock = time => format(time, {hour: '2-digit', minute: '2-digit'})
export const second = time => format(time, {hour: '2-digit', minute: '2-digit', second: '2-digit'})
export const day = time => format(time, {weekday: 'long', day: 'numeric', month: 'long'})
export const date = time => format(time, {day: 'numeric', month: 'short'})
export const offset = time => zone.utc ? 'UTC' : format(time, {hour: 'numeric', timeZoneName: 'shortOffset'}).replace(/^\S+\s+/, '').replace('GMT', 'UTC').replace(/\+0$/, '')

/** span formats a duration with its two largest units, rounded down: 37 s, 2 h 29 min. */
export function span(ms) {
	const s = Math.max(0, Math.round(ms / 1000)), days = Math.floor(s / 86400)
	const parts = [[days, days === 1 ? 'day' : 'days'], [Math.floor(s / 3600) % 24, 'h'], [Math.floor(s / 60) % 60, 'min'], [s % 60, 's']]
	const first = parts.findIndex(([n]) => n)
	return first < 0 ? '0\u00a0s' : parts.slice(first, first + 2).filter(([n]) => n).map(part => part.join('\u00a0')).join(' ')
}

// list joins names: a, b and 3 more.
export function list(names, most = 2) {
	if (names.length > most + 1) return names.slice(0, most).join(', ') + ` and ${names.length - most} more`
	return names.length > 1 ? names.slice(0, -1).join(', ') + ' and ' + names.at(-1) : names[0] ?? ''
}

export const plural = (n, one, many = one + 's') => `${count(n)} ${n === 1 ? one : many}`

/** size reads what people type: 512 MB, 1.5 gb, or a number of GB. It is NaN if that isn't one. */
export function size(text) {
	const [, number, unit = 'g'] = /^\s*(\d+(?:[.,]\d+)?)\s*([kmgt]?)i?b?\s*$/i.exec(text) ?? []
	return number === undefined ? NaN : Math.round(number.replace(',', '.') * 1024 ** ('kmgt'.indexOf(unit.toLowerCase() || 'g') + 1))
}

/** typed is a size as people type it. */
export const typed = n => n % GB === 0 || n > 10 * GB ? +(n / GB).toFixed(2) + ' GB' : +(n / MB).toFixed(2) + ' MB'

/** memory is a size as the command line takes it. */
export const memory = n => n % GB === 0 ? n / GB + 'gb' : Math.round(n / MB) + 'mb'

// password makes one of 100 random bits, without letters that look alike.
export const password = () => [...crypto.getRandomValues(new Uint8Array(20))].map(n => 'abcdefghijkmnpqrstuvwxyz23456789'[n % 32]).join('')
