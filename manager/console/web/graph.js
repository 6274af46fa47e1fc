// Line graphs in SVG. All graphs on a page share one crosshair; a gap stays a gap.

import {h, replace} from './dom.js'
import {clock, count, date, second, zone} from './format.js'

const right = 8, top = 8, bottom = 22
const shown = new Set()
const steps = [2, 3, 5, 30, 60, 120, 300, 600, 900, 1200, 1800, ...[1, 2, 3, 4, 6, 8, 12].map(n => n * 3600), ...[1, 2, 3, 7, 14, 28, 56, 91].map(n => n * 86400)]

// graph shows series of {name, samples: [{time, value}]} with the same times. Values are in the unit that stands in the title.
// With raw, the times may be irregular, and values are not rounded.
// current, if given, is the value in the caption while the user points at no sample.
export function graph({title, unit, series, raw = false, digits = 0, most = 0, marks = [], height = 132, current}) {
	if (!series.some(one => one.samples.some(s => s.value != null))) return none(title, unit, height)
	const times = series[0].samples.map(s => s.time), last = times.length - 1
	const number = v => v == null ? '–' : raw ? String(v) : digits ? v.toFixed(digits) : count(v)
	const now = h('output.now'),
		plot = h('svg', {height, tabindex: 0, role: 'slider', 'aria-label': `${title}, ${unit}`, 'aria-valuemin': 0, 'aria-valuemax': last})
	const cross = h('line.cross'), when = h('text.when')
	let width = 0, at = null

	const values = series.flatMap(s => s.samples.flatMap(p => p.value ?? []))
	const high = raw ? fitted(Math.min(...values), Math.max(...values)) : nice(Math.max(most, digits ? 0 : 2, ...values) || 1)
	const left = raw ? 16 + 7 * Math.max(4, ...high.ticks.map(v => String(v).length)) : 44, low = high.ticks[0]
	const timeAt = i => (times[Math.floor(i)] + times[Math.ceil(i)]) / 2
	const x = i => left + (raw ? (timeAt(i) - times[0]) / (times[last] - times[0]) : i / last) * (width - left - right)
	const y = v => top + (1 - (v - low) / (high.max - low)) * (height - top - bottom)

	function draw() {
		const lines = high.ticks.map(v => [h('line.rule', {x1: left, x2: width - right, y1: y(v), y2: y(v)}),
			h('text.y', {x: left - 8, y: y(v) + 4}, raw ? v : v < 1e4 ? +v.toPrecision(3) : v < 1e6 ? v / 1e3 + 'k' : v / 1e6 + 'M')])
		replace(plot, lines, timeTicks(), gaps(), marks.map(mark), series.map((s, n) => h('path.line.n' + n, {d: path(s.samples, x, y)})), cross,
			when)
		point(at)
	}

	function gaps() {
		const found = []
		for (let i = 0; i <= last; i++) {
			if (series.some(one => one.samples[i].value != null)) continue
			if (found.at(-1)?.[1] === i - 1) found.at(-1)[1] = i
			else found.push([i, i])
		}
		return found.map(([from, to]) => h('rect.gap', {x: x(Math.max(from - .5, 0)), width: x(Math.min(to + .5, last)) - x(Math.max(from - .5, 0)), y: top, height: height - top - bottom},
			h('title', 'No data')))
	}

	function timeTicks() {
		const range = (times[last] - times[0]) / 1000, room = Math.max(3, Math.floor((width - left) / (range < 60 ? 72 : 56)))
		const step = (steps.find(s => range / s <= room && (range < 60 || s >= 60)) ?? steps.at(-1) * Math.max(1, Math.floor(range / room / steps.at(-1)))) * 1000, shift = zone.utc ? 0 : new Date(times[0]).getTimezoneOffset() * 60000
		const label = step >= 86400000 ? date : step < 60000 ? second : clock, found = []
		for (let t = Math.ceil((times[0] - shift) / step) * step + shift; t <= times[last]; t += step) {
			const at = left + (t - times[0]) / (times[last] - times[0]) * (width - left - right)
			found.push(h('line.rule', {x1: at, x2: at, y1: top, y2: height - bottom + 4}))
			if (at < width - (step < 60000 ? 24 : 16)) found.push(h('text.x', {x: at, y: height - 5}, (t - shift) % 86400000 ? label(t) : date(t)))
		}
		return found
	}

	function mark({time, text}) {
		if (time < times[0]) return null
		const at = left + (time - times[0]) / (times[last] - times[0]) * (width - left - right)
		return h('g.mark', h('title', text), h('line', {x1: at, x2: at, y1: top, y2: height - bottom}),
			h('path', {d: `M${at - 4} ${top - 6}h8l-4 7z`}))
	}

	// point shows the values at a sample, or the last ones.
	function point(i) {
		at = i
		const here = i ?? last
		replace(now, series.map((s, n) => h('span.n' + n, series.length > 1 && h('small', s.name + ' '), number(i == null && current !== undefined ? current : s.samples[here].value))))
		plot.setAttribute('aria-valuenow', here)
		plot.setAttribute('aria-valuetext', `${second(times[here])}: ${now.textContent}`)
		for (const el of [cross, when]) el.setAttribute('visibility', i == null ? 'hidden' : 'visible')
		if (i == null) return
		for (const [k, v] of Object.entries({x1: x(i), x2: x(i), y1: top, y2: height - bottom})) cross.setAttribute(k, v)
		when.setAttribute('x', Math.min(Math.max(x(i), left + 28), width - 34))
		when.setAttribute('y', height - 5)
		const range = times[last] - times[0]
		when.textContent = range > 3 * 86400000 ? date(times[i]) + ' ' + clock(times[i]) : range < 600000 ? second(times[i]) : clock(times[i])
	}

	const all = i => { for (const g of shown) if (g.plot.isConnected) g.point(i); else shown.delete(g) }
	plot.addEventListener('pointermove', e => {
		const pointer = e.clientX - plot.getBoundingClientRect().left
		all(times.findIndex((_, i) => i === last || x(i + .5) > pointer))
	})
	plot.addEventListener('pointerleave', () => all(null))
	plot.addEventListener('blur', () => all(null))
	plot.addEventListener('keydown', e => {
		const move = {ArrowLeft: -1, ArrowRight: 1, PageUp: -10, PageDown: 10, Home: -last, End: last}[e.key]
		if (!move) return
		e.preventDefault()
		all(Math.min(Math.max((at ?? last) + move, 0), last))
	})
	new ResizeObserver(([box]) => {
		width = Math.round(box.contentRect.width)
		if (!width) return
		plot.setAttribute('viewBox', `0 0 ${width} ${height}`)
		draw()
	}).observe(plot)
	for (const g of shown) if (g.plot.firstChild && !g.plot.isConnected) shown.delete(g)
	shown.add({plot, point})
	return h('figure.graph', h('figcaption', h('span', h('b', title), ' ', h('span.quiet', unit)), now), plot)
}

// none keeps the place of a graph.
const none = (title, unit, height) => h('figure.graph', h('figcaption', h('span', h('b', title), ' ', h('span.quiet', unit))),
	h('p.no-figures', {style: {height: height + 'px'}}, 'No data in this period.'))

// nice is a scale that ends at a round number, with a line at its half.
function nice(value) {
	const power = 10 ** Math.floor(Math.log10(value)), max = [1, 2, 4, 6, 8, 10].find(m => m * power >= value * (1 - 1e-6)) * power
	return {max, ticks: [0, max / 2, max]}
}

// fitted is a scale between round numbers that need not include zero.
function fitted(low, high) {
	const step = nice(Math.max(high - low || Math.abs(high) || 1, Math.abs(high) / 1e9, 1e-300) / 3).max
	const first = Math.floor(low / step), length = Math.max(Math.ceil(high / step) - first, 1) + 1
	const ticks = Array.from({length}, (_, i) => +((first + i) * step).toPrecision(12))
	return {max: ticks.at(-1), ticks}
}

// path lifts the pen where there is no data. A single value between gaps becomes a dot.
function path(samples, x, y) {
	let pen = 'M'
	return samples.map((s, i) => {
		const step = s.value == null ? '' : `${pen}${x(i).toFixed(1)} ${y(s.value).toFixed(1)}${pen === 'M' && samples[i + 1]?.value == null ? 'm-1 -1h2v2h-2z' : ''}`
		pen = step ? 'L' : 'M'
		return step
	}).join('')
}

// spark is a line without axes, for tables. It says nothing that the row doesn't say in numbers.
export function spark(samples, width = 88, height = 20) {
	const max = Math.max(...samples.map(s => s.value ?? 0)) || 1
	return h('svg.spark', {width, height, viewBox: `0 0 ${width} ${height}`, 'aria-hidden': 'true'},
		h('path.line.n0', {d: path(samples, i => i / (samples.length - 1) * width, v => height - 2 - v / max * (height - 4))}))
}
