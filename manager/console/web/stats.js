// Figures over time, as each machine keeps them. Where there are none yet nobody invents any.

import {getIfAny} from './api.js'

/** The API's seven intervals: name, length of a sample in seconds, samples kept, and what people call all of them. */
export const intervals = [
	['1sec', 1, 10, '10 s'], ['10sec', 10, 30, '5 min'], ['5min', 300, 12, '1 hour'], ['15min', 900, 96, '1 day'],
	['1hour', 3600, 168, '1 week'], ['12hour', 43200, 62, '1 month'], ['1week', 604800, 53, '1 year'],
]

/**
 * history returns samples of an object, or a Map of them by number without one; null where the manager has no figures.
 * @param {'cluster'|'nodes'|'bdbs'|'shards'} kind @param {?number} uid @param {string} interval @param {string[]} metrics
 * @param {number} [database] limits shards to those of one database
 */
export async function history(kind, uid, interval, metrics, database) {
	const answer = await getIfAny(`/v1/${kind}/stats${uid ? '/' + uid : ''}?interval=${interval}&metrics=${metrics.join()}${database ? '&parent_uid=' + database : ''}`)
	if (!answer) return null
	return Array.isArray(answer) ? new Map(answer.map(one => [one.uid, filled(one.intervals, interval)])) : filled(answer.intervals, interval)
}

/** recent is history over a day, or over less as long as there are no figures of a day. It also says what people call that time. */
export async function recent(kind, metrics) {
	for (const interval of ['15min', '5min', '10sec']) {
		const found = await history(kind, null, interval, metrics), all = found instanceof Map ? [...found.values()] : [found ?? []]
		if (!found || interval === '10sec' || all.some(samples => samples.filter(s => metrics.some(m => s[m] != null)).length > 3)) {
			return {found, time: {'15min': 'Last day', '5min': 'Last hour', '10sec': 'Last 5 min'}[interval]}
		}
	}
}

/** longest is the interval over a day, or over less as long as there are no figures of a day: graphs begin with that. */
export const longest = async () => ({'Last day': '15min', 'Last hour': '5min'}[(await recent('cluster', ['total_req']))?.time] ?? '10sec')

// filled has a sample for each moment, also for those of which there are no figures: a gap stays a gap.
function filled(samples, interval) {
	const [, step, kept] = intervals.find(i => i[0] === interval), own = samples.filter(s => !s.interval || s.interval === interval)
	if (!own.length) return []
	const at = s => Math.round(Date.parse(s.etime) / 1000 / step), all = new Map(own.map(s => [at(s), s])), last = Math.max(...all.keys())
	return Array.from({length: kept}, (_, i) => {
		const n = last - kept + 1 + i
		return {...all.get(n), time: n * step * 1000}
	})
}

/** series makes lines of fields: {reads: 'read_req'}. Values are multiplied by scale. */
export const series = (samples, fields, scale = 1) => Object.entries(fields).map(([name, field]) => ({
	name, samples: (samples ?? []).map(s => {
		const value = typeof field === 'function' ? field(s) : s[field]
		return {time: s.time, value: value == null || !Number.isFinite(value) ? null : value * scale}
	}),
}))
